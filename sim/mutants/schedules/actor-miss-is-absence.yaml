# The new host has no rows in memory.
schedule: 1
name: actor-miss-is-absence
seed: 2
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { actors: true, clients: 4, operations: 60, think-time: 50ms }
timeline:
  - { on: { mark: workload.started }, after: 500ms, throw: { node: n1, actor: durable-host } }
expect: { all-steps: false }
