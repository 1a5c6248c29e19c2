schedule: 1
name: wiped-node-votes
seed: 1
workload: { clients: 1, watchers: 0, keys: 3, operations: 27, duration: 4s, think-time: 300ms }
timeline:
  - { at: 2s, wipe: { node: follower, restart: 100ms, rejoin: false } }
expect: { all-steps: false }
