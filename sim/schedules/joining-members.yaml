# Two nodes join a running cluster of three, are promoted, and then the leader moves about.
schedule: 1
name: newcomers learn and vote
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
