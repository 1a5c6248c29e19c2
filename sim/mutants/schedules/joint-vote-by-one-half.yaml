schedule: 1
name: joint-vote-by-one-half
seed: 3
cluster: { joining-nodes: 1 }
workload: { clients: 1, watchers: 0, keys: 2, operations: 56, duration: 9s, think-time: 300ms }
timeline:
  - { at: 1.5s, replace: { node: follower, by: n4 } }
  - { on: { mark: raft.joint-entered }, for: 7s, partition: { groups: [ [ trigger, n4 ], rest ] } }
expect: { all-steps: false }
