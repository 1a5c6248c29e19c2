schedule: 1
name: locks
seed: 1
cluster: { nodes: 3, shards: 2 }
workload: { clients: 2, watchers: 0, operations: 500, think-time: 60ms, locks: true }
timeline:
  - { at: 3s, transfer: { node: follower } }
  - { at: 5s, crash: { node: leader, point: in-flight, restart: 1s } }
  - { at: 9s, for: 3s, partition: { from: leader, to: rest } }
  - { at: 14s, crash-shard: { node: follower, shard: 2 } }
  - { at: 16s, for: 2s, pause: { node: leader } }
