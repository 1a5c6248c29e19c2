# yaml-language-server: $schema=schedule.schema.json
# Worker shards crash under load while their node stays up, and actors throw during turns.
schedule: 1
name: shards crash and actors throw
seed: 99
cluster: { nodes: 3, shards: 2, messages: encode }
workload: { clients: 6, keys: 8, operations: 2000, think-time: 30ms }
timeline:
  - every: 4s
    until: 20s
    crash-shard: { node: leader, shard: 1, point: in-flight }
  - every: 5s
    until: 20s
    crash-shard: { node: leader, shard: 2, point: queued }
  - every: 1500ms
    until: 20s
    throw: { node: random, actor: raft-group, point: queued }
