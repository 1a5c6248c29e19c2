# yaml-language-server: $schema=schedule.schema.json
# One of three disks is wiped. The node must not vote under its old identity, and rejoins as a new
# member.
schedule: 1
name: a wiped disk rejoins
seed: 77
cluster: { nodes: 3, compact-entries: 60 }
workload: { clients: 6, keys: 8, operations: 2000, think-time: 30ms }
timeline:
  - at: 4s
    wipe: { node: n2, restart: 500ms, rejoin: false }
  - at: 12s
    crash: { node: leader, restart: 1s }
