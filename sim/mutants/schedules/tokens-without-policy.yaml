schedule: 1
name: tokens-without-policy
seed: 1
cluster: { iam: true }
workload: { clients: 1, watchers: 0, operations: 5, duration: 16s }
timeline:
  - { at: 2s, for: 12s, partition: { from: leader, to: rest } }
expect: { all-steps: false }
