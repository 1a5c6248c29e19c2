# The oracle moves to another node.
schedule: 1
name: oracle-jumps-ahead
seed: 1
cluster: { flare: { split-size: 1MiB, timestamp-window: 1500ms } }
workload: { clients: 2, duration: 4s, think-time: 50ms, mix: [timestamps] }
timeline:
  - { at: 2s, transfer: { node: follower } }
expect: { all-steps: false }
