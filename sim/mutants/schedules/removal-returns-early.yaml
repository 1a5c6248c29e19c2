# The other voter has no quorum until it has committed a configuration without n2.
schedule: 1
name: one of two voters is stopped once it is removed
seed: 1
cluster: { nodes: 2 }
workload: { clients: 2, watchers: 0, keys: 2, operations: 40, think-time: 300ms }
timeline:
  - { at: 2s, remove: { node: n2, stop: true } }
