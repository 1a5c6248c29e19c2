# The lease is renewed shortly before it would expire.
schedule: 1
name: a lease is renewed once
seed: 1
cluster: { nodes: 1 }
workload: { clients: 1, watchers: 0, duration: 12s, think-time: 1s }
timeline:
  - { at: 2s, call: { client: holder, grant: { lease: lock, ttl: 5s } } }
  - { at: 6s, call: { client: holder, keep-alive: { lease: lock } } }
