# yaml-language-server: $schema=schedule.schema.json
# A follower's disk becomes slow. Then the leader's disk fills up, and the node exits and restarts.
schedule: 1
name: slow and full disks
seed: 55
cluster: { nodes: 3, shards: 2 }
workload: { clients: 6, keys: 8, operations: 2000, think-time: 30ms }
timeline:
  - at: 2s
    for: 6s
    slow-disk: { node: follower, sync: 50ms..1500ms }
  - at: 10s
    for: 3s
    full-disk: { node: leader, free: 0B }
  - at: 16s
    for: 3s
    full-disk: { node: leader, free: 100MiB }
