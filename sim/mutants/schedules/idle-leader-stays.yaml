schedule: 1
name: an idle leader is partitioned
seed: 26
cluster: { nodes: 3 }
workload: { clients: 1, watchers: 0, keys: 2, operations: 20, think-time: 300ms }
timeline:
  - at: 1s
    for: 16s
    idle: {}
  - at: 8s
    for: 8s
    partition: { from: all, to: leader, direction: one-way }
expect: { marks: [raft.quiesced, raft.quorum-lost] }
