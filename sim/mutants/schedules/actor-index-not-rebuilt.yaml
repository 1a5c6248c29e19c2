schedule: 1
name: actor-index-not-rebuilt
seed: 1
cluster: { nodes: 1, flare: { split-size: 64KiB } }
workload: { clients: 4, actors: true, watchers: 0, operations: 80, duration: 12s, think-time: 100ms }
timeline:
  - { on: { mark: workload.started }, region: { action: split, tries: 5 } }
  - { on: { mark: workload.started }, after: 500ms, crash: { node: n1, point: durable, restart: 100ms } }
expect: { all-steps: false }
