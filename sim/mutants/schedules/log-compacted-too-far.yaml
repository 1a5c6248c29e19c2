schedule: 1
name: log-compacted-too-far
seed: 10
cluster: { compact-entries: 60, keep-entries: 30 }
workload: { clients: 12, keys: 24, duration: 5s, think-time: 200ms, value-size: 200B }
timeline:
  - { at: 1s, for: 4s, slow-disk: { node: all, sync: 5ms..40ms } }
  - { at: 9s, for: 2.5s, partition: { from: leader, to: rest } }
expect: { all-steps: false }
