# yaml-language-server: $schema=schedule.schema.json
# The leader can send but not receive. It must detect that it has lost its quorum and step down.
schedule: 1
name: a leader can send but not receive
seed: 21
workload: { clients: 6, keys: 6, operations: 2000, think-time: 30ms }
timeline:
  - every: 6s
    until: 20s
    for: 4s
    partition: { from: all, to: leader, direction: one-way }
expect: { marks: [raft.quorum-lost] }
