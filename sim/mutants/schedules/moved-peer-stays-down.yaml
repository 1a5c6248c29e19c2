schedule: 1
name: moved-peer-stays-down
seed: 5
cluster: { nodes: 3, compact-entries: 20 }
workload: { clients: 2, watchers: 0, duration: 7s }
timeline:
  - { at: 2s, change-shards: { node: follower, shards: 2, restart: 4s } }
