# Values are too large for the cache, so transactions read them from their rows. On slow disks,
# those rows are still pending. A node that misses one finds its data corrupt, and exits.
schedule: 1
name: transactions read values that are not durable yet
seed: 1
workload: { clients: 8, watchers: 0, keys: 4, operations: 300, think-time: 30ms, value-size: 3KiB }
timeline:
  - at: 0s
    for: 10s
    slow-disk: { node: all, sync: 20ms..60ms }
