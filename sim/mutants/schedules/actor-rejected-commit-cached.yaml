# A full disk makes the region reject commits, while the host and its cache live on.
schedule: 1
name: commits of actors are rejected
seed: 1
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { actors: true, clients: 4, operations: 100, think-time: 50ms }
timeline:
  - { on: { mark: workload.started }, after: 300ms, for: 8s, full-disk: { node: n1, free: 1MiB } }
expect: { marks: [durable.commit-rejected] }
