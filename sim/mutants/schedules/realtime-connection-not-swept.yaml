schedule: 1
name: realtime-connection-not-swept
seed: 1
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { actors: true, custom: true, realtime: true, clients: 4, operations: 40, think-time: 200ms }
timeline:
  - { on: { mark: workload.started }, after: 1s, crash: { node: n1, restart: 100ms } }
expect: { all-steps: false }
