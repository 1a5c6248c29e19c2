# Commits of secondary keys are late, so readers meet the locks of committed transactions.
schedule: 1
name: read-passes-locks
seed: 1
cluster: { nodes: 1, flare: { split-size: 2KiB } }
workload:
  clients: 6
  keys: 6
  duration: 4s
  think-time: 60ms
  mix: [transfer, get-past, scan-past]
  late: { share: 20%, by: 1ms..300ms }
