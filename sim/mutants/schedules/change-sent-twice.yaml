schedule: 1
name: change-sent-twice
seed: 1
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 5 }
timeline:
  - { at: 0s, for: 12s, slow-disk: { node: all, sync: 50ms..200ms } }
  - { at: 5s, for: 12s, partition: { from: leader, to: rest } }
  - { at: 9s, crash: { node: follower, point: in-flight, restart: 1s } }
expect: { all-steps: false }
