# The values are too large for the cache, so puts overtake the gets that read them.
schedule: 1
name: a write overtakes a slow get
seed: 1
cluster: { nodes: 1 }
workload: { clients: 6, watchers: 0, keys: 2, operations: 300, think-time: 5ms, value-size: 3KiB }
timeline:
  - { at: 0s, for: 3s, slow-reads: { node: n1, by: 10ms..50ms } }
