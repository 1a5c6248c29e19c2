# yaml-language-server: $schema=schedule.schema.json
# Large values pass through the log, the links and the disks while a follower catches up from the
# log and by snapshot, and the leader loses power.
schedule: 1
name: large values
seed: 404
cluster: { nodes: 3, compact-entries: 100, keep-entries: 40 }
workload: { clients: 8, keys: 6, operations: 1500, think-time: 30ms, value-size: 3KiB }
timeline:
  - at: 2s
    crash: { node: follower, point: in-flight, restart: 300ms }
  - at: 4s
    crash: { node: n3, restart: 8s }
  - every: 3s
    until: 16s
    crash: { node: leader, point: in-flight, restart: 700ms }
expect: { marks: [raft.snapshot-installed] }
