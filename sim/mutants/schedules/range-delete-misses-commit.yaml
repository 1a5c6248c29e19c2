# A client deletes a range as soon as its transaction is acknowledged, while the secondary keys are still locked.
schedule: 1
name: range-delete-misses-commit
seed: 3
cluster: { flare: { split-size: 2KiB } }
workload: { clients: 1, keys: 6, duration: 6s, think-time: 20ms, mix: [transfer, delete-range] }
timeline:
  - { at: 0s, for: 6s, slow-reads: { node: all, by: 2ms..10ms } }
