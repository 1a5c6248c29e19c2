schedule: 1
name: idle-leader-stays
seed: 26
workload: { clients: 1, watchers: 0, keys: 2, operations: 20, think-time: 300ms }
timeline:
  - { at: 1s, for: 16s, idle: {} }
  - { at: 8s, for: 8s, partition: { from: all, to: leader, direction: one-way } }
expect: { all-steps: false }
