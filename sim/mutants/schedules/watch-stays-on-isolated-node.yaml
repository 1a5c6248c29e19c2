schedule: 1
name: watch-stays-on-isolated-node
seed: 2
workload: { clients: 3, watchers: 8, keys: 3, duration: 22s, think-time: 200ms }
timeline:
  - { at: 2s, for: 20s, partition: { from: n1, to: rest } }
expect: { all-steps: false }
