schedule: 1
name: balancer-reverses-moves
seed: 1
cluster: { joining-nodes: 1, flare: { split-size: 3KiB } }
workload: { clients: 1, keys: 2, duration: 20s, think-time: 500ms, mix: [put] }
timeline:
  - { at: 2s, join: { node: n4, role: store } }
expect: { all-steps: false }
