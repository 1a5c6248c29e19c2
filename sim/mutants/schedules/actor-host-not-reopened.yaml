# The seed has no upgrade, which would restart the node.
schedule: 1
name: actor-host-not-reopened
seed: 9
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { actors: true, clients: 2, operations: 20, think-time: 50ms }
timeline:
  - { on: { mark: workload.started }, after: 300ms, crash-shard: { node: n1, shard: 1 } }
expect: { all-steps: false }
