# yaml-language-server: $schema=schedule.schema.json
# Single requests scan, count, watch, delete and drop far more keys than fit in a slice, while a
# replica catches up on them. No input may exceed the bound on its work.
schedule: 1
name: large requests to FlareDB
seed: 1
cluster: { nodes: 3, flare: { split-size: 1MiB } }
workload: { clients: 2, keys: 4, operations: 50, large-keys: 2048, background: [second-namespace] }
timeline:
  - at: 1500ms
    crash: { node: n3, restart: 2s }
