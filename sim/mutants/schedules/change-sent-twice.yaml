schedule: 1
name: change-sent-twice
seed: 2
cluster: { iam: true }
workload: { clients: 1, watchers: 0, operations: 5, duration: 32s }
timeline:
  - { at: 0us, for: 12s, slow-disk: { node: all, sync: 50ms..200ms } }
  - { at: 9s, crash: { node: follower, point: in-flight } }
expect: { all-steps: false }
