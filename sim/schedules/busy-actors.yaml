# yaml-language-server: $schema=schedule.schema.json
# Handlers keep one thread busy. Their region splits, and its parts move to other threads and nodes.
# At the end, a user thread of each node crashes.
schedule: 1
name: busy actors spread
seed: 1
cluster: { user-threads: 2, flare: { split-size: 1MiB } }
workload: { actors: true, clients: 4, duration: 20s, think-time: 500ms, handler-time: 50ms }
timeline:
  - { at: 19s, crash-shard: { node: all, shard: 1 } }
expect: { marks: [region.split, raft.leader-transferred] }
