# An acknowledgement from another region arrives while the sender commits its next message.
schedule: 1
name: actor-acknowledges-too-many
seed: 15
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { actors: true, clients: 6, watchers: 0, operations: 100, think-time: 10ms }
timeline:
  - { on: { mark: workload.started }, after: 100ms, region: { action: split, tries: 5 } }
  - { on: { mark: workload.started }, for: 10s, slow-disk: { node: n1, sync: 5ms } }
expect: { all-steps: false }
