schedule: 1
name: joint-commit-by-one-half
seed: 1
cluster: { joining-nodes: 1 }
workload: { clients: 1, watchers: 0, keys: 2, operations: 26, duration: 4s, think-time: 300ms }
timeline:
  - { at: 1.5s, replace: { node: follower, by: n4 } }
  - { on: { mark: raft.joint-entered }, for: 7s, partition: { groups: [ [ trigger, n4 ], rest ] } }
expect: { all-steps: false }
