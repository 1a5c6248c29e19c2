# Every region has a replica on n3.
schedule: 1
name: a member with regions is removed
seed: 1
cluster: { nodes: 3, flare: { split-size: 64KiB } }
workload: { clients: 2, watchers: 0, keys: 2, operations: 60, think-time: 300ms }
timeline:
  - { at: 6s, remove: { node: n3 } }
