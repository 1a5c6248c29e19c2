schedule: 1
name: newer-row-overwritten
seed: 1
cluster: { flare: { split-size: 64KiB, keep-tombstones: 60m } }
workload: { clients: 1, keys: 2, operations: 5, mix: [get], eventual-until: 6s }
timeline:
  - { at: 3s, for: 3s, degrade-network: { latency: 100ms..300ms } }
expect: { all-steps: false }
