# yaml-language-server: $schema=schedule.schema.json
# etcd's users and roles change on all nodes, while some are cut off, crash or join.
schedule: 1
name: etcd's users and roles
seed: 1
cluster: { nodes: 3, joining-nodes: 2, shards: 2 }
clocks:
  n1: { drift: 400ppm }
  n2: { drift: -400ppm }
workload: { clients: 1, watchers: 0, operations: 40, think-time: 400ms, etcd-auth: true }
timeline:
  - { at: 1500ms, for: 4s, partition: { from: n3, to: rest } }
  - { at: 6s, crash: { node: n2, restart: 2500ms } }
  - { at: 9s, crash: { node: all, restart: 300ms } }
  - { at: 13s, join: { node: n4, role: learner } }
  - { at: 13s, for: 3s, slow-disk: { node: n4, sync: 50ms..150ms } }
  - { at: 16s, join: { node: n5, role: store } }
  - { at: 18s, for: 3s, partition: { from: n1, to: rest } }
  - { at: 23s, crash-shard: { node: n2, shard: 1, point: in-flight } }
