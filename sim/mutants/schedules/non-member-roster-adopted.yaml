# The removed node then presents forged rosters.
schedule: 1
name: a removed node tries to return
seed: 1
cluster: { nodes: 3 }
workload: { clients: 2, watchers: 0, keys: 2, operations: 60, think-time: 300ms }
timeline:
  - { at: 2s, remove: { node: n3 } }
