# Transactions commit between the parts of a page that spans regions.
schedule: 1
name: page-is-torn
seed: 1
cluster: { nodes: 1, flare: { split-size: 2KiB } }
workload:
  clients: 6
  keys: 6
  duration: 5s
  think-time: 40ms
  mix: [transfer, put, scan]
  late: { share: 20%, by: 1ms..100ms }
