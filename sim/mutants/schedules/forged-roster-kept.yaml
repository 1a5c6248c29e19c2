# The removed node shows n5 a forged roster, which n5 has when it meets the others again.
schedule: 1
name: a member misses a removal
seed: 1
cluster: { nodes: 5 }
workload: { clients: 2, watchers: 0, keys: 2, operations: 60, think-time: 300ms }
timeline:
  - { at: 2s, remove: { node: n3 } }
  - { on: { mark: roster.leaving }, for: 8s, partition: { from: n5, to: rest } }
