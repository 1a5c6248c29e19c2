schedule: 1
name: wiped-node-votes
seed: 1
cluster: { nodes: 3 }
workload: { clients: 2, watchers: 0, keys: 3, duration: 8s, think-time: 300ms }
timeline:
  - { at: 3s, wipe: { node: follower, restart: 100ms, rejoin: false } }
expect: { all-steps: false }
