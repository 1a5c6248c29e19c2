schedule: 1
name: tokens-without-policy
seed: 1
cluster: { iam: true }
workload: { clients: 4, operations: 300, think-time: 60ms }
timeline:
  - { at: 2s, for: 12s, partition: { from: leader, to: rest } }
expect: { all-steps: false }
