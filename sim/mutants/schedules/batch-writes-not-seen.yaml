# Slow disks make members apply many entries at once, and those use the same few keys.
schedule: 1
name: entries read what their batch has written
seed: 1
workload: { clients: 16, watchers: 0, keys: 2, operations: 500, think-time: 5ms }
timeline:
  - { at: 0s, for: 2s, slow-disk: { node: all, sync: 10ms..30ms } }
