# n3 misses a join, and presents its old roster when it returns.
schedule: 1
name: a node returns with an old roster
seed: 1
cluster: { nodes: 3, joining-nodes: 1 }
workload: { clients: 2, watchers: 0, keys: 2, operations: 60, think-time: 300ms }
timeline:
  - { at: 2s, crash: { node: n3, restart: 5s } }
  - { at: 3s, join: { node: n4, role: learner } }
