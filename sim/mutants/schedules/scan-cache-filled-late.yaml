# Clients scan and write the same keys, and writes overtake the reads from disk.
schedule: 1
name: scan-cache-filled-late
seed: 3
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 8, operations: 800, duration: 4s }
timeline:
  - { at: 0s, for: 4s, slow-reads: { node: n1, by: 20ms..50ms } }
