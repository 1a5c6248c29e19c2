# Each region needs both of its replicas until the one on n2 is removed.
schedule: 1
name: one of two stores is stopped once it is removed
seed: 1
cluster: { nodes: 2, flare: { split-size: 64KiB } }
workload: { clients: 1, keys: 2, operations: 40, think-time: 300ms, mix: [get] }
timeline:
  - { at: 5s, remove: { node: n2, stop: true } }
