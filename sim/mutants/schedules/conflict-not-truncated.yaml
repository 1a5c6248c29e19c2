schedule: 1
name: conflict-not-truncated
seed: 1
cluster: { compact-entries: 60, keep-entries: 30 }
workload: { clients: 12, watchers: 0, keys: 24, operations: 339, duration: 6s, think-time: 200ms, value-size: 200B }
timeline:
  - { at: 2s, for: 2.5s, partition: { from: leader, to: rest } }
expect: { all-steps: false }
