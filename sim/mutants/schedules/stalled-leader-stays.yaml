schedule: 1
name: stalled disks
seed: 26
cluster: { nodes: 3, shards: 2 }
workload: { clients: 4, keys: 6, operations: 500, think-time: 100ms }
timeline:
  - at: 2s
    for: 10s
    stall-disk: { node: leader }
  - at: 14s
    for: 4s
    stall-disk: { node: follower }
expect: { marks: [raft.disk-stalled] }
