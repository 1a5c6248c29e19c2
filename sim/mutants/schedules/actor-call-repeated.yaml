schedule: 1
name: actor-call-repeated
seed: 1
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 1, actors: true, watchers: 0, operations: 6, duration: 9s, think-time: 100ms }
timeline:
  - { on: { mark: workload.started }, for: 2s, lose-calls: { replies: 20% } }
expect: { all-steps: false }
