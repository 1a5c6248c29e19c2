# Commits are late, so a range delete waits for locks in a later region until its short deadline.
schedule: 1
name: failed-range-delete-deletes
seed: 1
cluster: { nodes: 1, flare: { split-size: 2KiB } }
workload:
  clients: 12
  keys: 18
  duration: 6s
  think-time: 50ms
  mix: [batch, transfer, delete-range, reconnect]
  late: { share: 5%, by: 600ms..2s }
