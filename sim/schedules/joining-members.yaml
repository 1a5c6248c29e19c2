# Two nodes join a cluster of three and are promoted. Then leadership and membership change.
schedule: 1
name: joining members become voters
seed: 92
cluster: { nodes: 3, newcomers: 2, compact-entries: 60 }
workload: { clients: 6, keys: 8, operations: 3600, pace: 30ms }
timeline:
  - at: 6s
    member: { node: n5, change: transfer }
  - at: 9s
    member: { node: n4, change: demote }
  - at: 12s
    member: { node: n4, change: promote }
  - at: 14s
    crash: { node: leader, restart: 1s }
expect: { marks: [raft.learner-promoted] }
