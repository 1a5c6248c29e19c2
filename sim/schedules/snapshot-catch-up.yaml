# yaml-language-server: $schema=schedule.schema.json
# A follower is down while the log is compacted. It catches up by snapshot under load and is
# interrupted twice.
schedule: 1
name: a follower catches up by snapshot
seed: 606
cluster: { nodes: 3, compact-entries: 20 }
workload: { clients: 8, keys: 8, operations: 2500, think-time: 20ms }
timeline:
  - at: 2s
    crash: { node: follower, restart: 5s }
  - at: 7100ms
    disconnect: { from: leader, to: follower }
  - at: 9s
    for: 4s
    partition: { from: n2, to: rest }
  - at: 14s
    crash: { node: n2, point: in-flight, restart: 100ms }
expect: { marks: [raft.snapshot-installed] }
