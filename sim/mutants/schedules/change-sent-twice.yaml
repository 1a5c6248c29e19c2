# A write times out while the disks stall, and is committed afterwards.
schedule: 1
name: change-sent-twice
seed: 3
cluster: { iam: true }
workload: { clients: 4, operations: 600, think-time: 40ms, in-flight: 4, tenants: true }
timeline:
  - { at: 3s, every: 9s, until: 22s, for: 6s, stall-disk: { node: all } }
expect: { all-steps: false }
