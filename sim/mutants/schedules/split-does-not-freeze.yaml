# Transactions keep locking keys while splits are in the log, because the disks are slow.
schedule: 1
name: split-does-not-freeze
seed: 1
cluster: { flare: { split-size: 64KiB } }
workload: { clients: 16, keys: 36, duration: 4s, think-time: 10ms, mix: [transfer, put, get] }
timeline:
  - { at: 1s, for: 3s, slow-disk: { node: all, sync: 5ms..40ms } }
  - { at: 1s, every: 200ms, until: 3500ms, region: { action: split, tries: 3 } }
expect: { all-steps: false }
