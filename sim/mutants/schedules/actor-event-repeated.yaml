schedule: 1
name: actor-event-repeated
seed: 27
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 4, actors: true, watchers: 0, operations: 50, think-time: 200ms }
timeline:
  - { on: { mark: workload.started }, after: 500ms, for: 2s, lose-calls: { replies: 20% } }
expect: { all-steps: false }
