# Both sides of a partition write the same keys, and later exchange their rows.
schedule: 1
name: eventual replicas diverge
seed: 1
cluster: { flare: { split-size: 64KiB, keep-tombstones: 60m } }
workload: { clients: 1, keys: 2, operations: 5, mix: [get], eventual-until: 7s }
timeline:
  - { at: 4s, for: 3s, partition: { from: follower, to: rest } }
  - { at: 6s, crash: { node: all, restart: 100ms } }
expect: { all-steps: false }
