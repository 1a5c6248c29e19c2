schedule: 1
name: keyring-overwritten
seed: 18
cluster: { iam: true }
workload: { clients: 1, watchers: 0, operations: 5 }
timeline:
  - { at: 0us, for: 12s, slow-disk: { node: all, sync: 50ms..200ms } }
  - { at: 5s, for: 12s, partition: { from: leader, to: rest } }
  - { at: 9s, crash: { node: follower, point: in-flight } }
expect: { all-steps: false }
