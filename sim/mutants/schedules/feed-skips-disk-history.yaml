schedule: 1
name: feed-skips-disk-history
seed: 1
cluster: { nodes: 1, flare: { split-size: 3KiB, subscribers: 3 } }
workload: { clients: 3, keys: 12, duration: 6s, think-time: 100ms, mix: [transfer, put] }
timeline:
  - { at: 4s, throw: { node: n1, actor: region } }
expect: { all-steps: false }
