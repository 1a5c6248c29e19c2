# yaml-language-server: $schema=schedule.schema.json
# The first removal leaves as many nodes as a region has replicas. Only the second must get a warning.
schedule: 1
name: fewer stores than replicas
seed: 1
cluster: { nodes: 4, flare: { split-size: 64KiB } }
workload: { clients: 1, keys: 2, operations: 20, think-time: 300ms, mix: [get] }
timeline:
  - { at: 5s, remove: { node: n4 } }
  - { at: 8s, remove: { node: n3, stop: true } }
expect: { marks: [roster.removed] }
