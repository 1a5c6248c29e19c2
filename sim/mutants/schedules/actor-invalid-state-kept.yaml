schedule: 1
name: actor-invalid-state-kept
seed: 1
cluster: { nodes: 1, flare: { split-size: 64KiB } }
workload: { clients: 4, actors: true, operations: 80, duration: 21s, think-time: 100ms }
timeline:
  - { on: { mark: workload.started }, for: 2s, lose-calls: { replies: 20% } }
expect: { all-steps: false }
