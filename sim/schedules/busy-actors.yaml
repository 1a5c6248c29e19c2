# yaml-language-server: $schema=schedule.schema.json
# Handlers keep one thread busy. Without any fault, their region splits, and its parts move to other
# threads and nodes.
schedule: 1
name: busy actors spread
seed: 1
cluster: { user-threads: 2, flare: { split-size: 1MiB } }
workload: { actors: true, clients: 4, duration: 20s, think-time: 500ms, handler-time: 50ms }
expect: { marks: [region.split, durable.host-moved, raft.leader-transferred] }
