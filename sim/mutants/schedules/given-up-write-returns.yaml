# Clients give puts up while their requests are delayed.
schedule: 1
name: given-up-write-returns
seed: 1
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 4, keys: 6, duration: 4s, think-time: 50ms, mix: [give-up] }
timeline:
  - { at: 0s, for: 4s, delay-calls: { by: 1ms..100ms, share: 40% } }
