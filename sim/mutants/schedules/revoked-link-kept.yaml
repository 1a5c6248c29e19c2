# The learner does not hear of its removal, and keeps sending on the links that it has.
schedule: 1
name: a deaf node is removed
seed: 1
cluster: { nodes: 3, joining-nodes: 1 }
workload: { clients: 2, watchers: 0, keys: 2, operations: 60, think-time: 300ms }
timeline:
  - { at: 2s, join: { node: n4, role: learner } }
  - { at: 5s, remove: { node: n4 } }
  - { on: { mark: roster.leaving }, for: 3s, partition: { from: all, to: n4, direction: one-way } }
