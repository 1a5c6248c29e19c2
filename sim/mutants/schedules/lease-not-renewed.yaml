# No other client runs, so the lease lives on one keep-alive.
schedule: 1
name: a lease is renewed once
seed: 1
cluster: { nodes: 1 }
workload: { clients: 0, watchers: 0 }
timeline:
  - { at: 1s, call: { client: holder, grant: { lease: lock, ttl: 2s } } }
  - { at: 2500ms, call: { client: holder, keep-alive: { lease: lock } } }
  - { at: 5s, call: { client: holder, get: { key: k0 } } }
