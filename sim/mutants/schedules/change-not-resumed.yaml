# The join is acknowledged, but the new node cannot catch up before all nodes lose power.
schedule: 1
name: the cluster restarts during a join
seed: 1
cluster: { nodes: 3, joining-nodes: 1 }
workload: { clients: 2, watchers: 0, keys: 2, operations: 60, think-time: 300ms }
timeline:
  - { at: 2s, for: 4s, partition: { from: n4, to: rest } }
  - { at: 2s, join: { node: n4 } }
  - { at: 5s, crash: { node: all, restart: 500ms } }
