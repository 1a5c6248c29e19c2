schedule: 1
name: stalled-leader-stays
seed: 35
workload: { clients: 1, watchers: 0, keys: 6, operations: 15, think-time: 100ms }
timeline:
  - { at: 2s, for: 10s, stall-disk: { node: leader } }
expect: { all-steps: false }
