# Commits are late, so readers meet their locks and push them.
schedule: 1
name: commit-below-reader
seed: 2
cluster: { nodes: 1, flare: { split-size: 2KiB } }
workload:
  clients: 10
  keys: 6
  duration: 7s
  think-time: 60ms
  mix: [transfer, get-past, scan-past]
  late: { share: 30%, by: 100ms..900ms }
