# The nodes on the small side of a partition have no replica of the region.
schedule: 1
name: backup-hides-missing-range
seed: 8
cluster: { nodes: 5, flare: {} }
workload: { clients: 1, keys: 6, duration: 12s, think-time: 200ms, mix: [transfer], background: [backups] }
timeline:
  - { at: 2s, for: 14s, partition: { groups: [[n1], [n2], [n3], [n4], [n5]] } }
expect: { all-steps: false }
