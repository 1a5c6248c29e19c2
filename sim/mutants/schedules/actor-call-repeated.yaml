schedule: 1
name: actor-call-repeated
seed: 1
cluster: { nodes: 1, flare: { split-size: 64KiB } }
workload: { actors: true, clients: 4, operations: 80, think-time: 100ms }
timeline:
  - { on: { mark: workload.started }, for: 2s, lose-calls: { replies: 20% } }
  - { on: { mark: workload.started }, after: 500ms, region: { action: split, tries: 5 } }
  - { on: { mark: workload.started }, after: 1s, region: { action: split, tries: 5 } }
  - {
      on: { mark: workload.started },
      after: 1500ms,
      crash: { node: n1, point: durable, restart: 100ms },
    }
expect: { all-steps: false }
