# Puts overtake the reads of keys that are not cached.
schedule: 1
name: a write overtakes a slow read
seed: 1
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 0, duration: 3s }
timeline:
  - { at: 2s, for: 1s, slow-reads: { node: n1, by: 20ms..50ms } }
  - { at: 2s, for: 1s, probe: { node: n1, calls: races } }
