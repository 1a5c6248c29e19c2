# Keys are written so seldom that a delete is still the latest version when it is collected.
# The safe point first advances after a minute. Scans bypass the cache of latest versions.
schedule: 1
name: deleted keys are collected and read
seed: 1
cluster: { nodes: 1, flare: { split-size: 64KiB, keep-versions: 1s } }
workload:
  clients: 2
  keys: 8
  duration: 70s
  think-time: 1s
  mix: [put, delete, scan]
  late: { share: 0%, by: 0ms }
