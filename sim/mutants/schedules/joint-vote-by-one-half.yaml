schedule: 1
name: joint-vote-by-one-half
seed: 1
cluster: { nodes: 3, joining-nodes: 1 }
workload: { clients: 2, watchers: 0, keys: 2, duration: 12s, think-time: 300ms }
timeline:
  - { at: 1500ms, replace: { node: follower, by: n4 } }
  - { on: { mark: raft.joint-entered }, for: 7s, partition: { groups: [[trigger, n4], rest] } }
expect: { all-steps: false }
