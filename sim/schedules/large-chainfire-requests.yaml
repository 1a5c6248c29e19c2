# yaml-language-server: $schema=schedule.schema.json
# Single requests read, watch, delete and compact far more keys than fit in a slice, while a
# follower catches up on them. No input may exceed the bound on its work.
schedule: 1
name: large requests to Chainfire
seed: 1
cluster: { nodes: 3, compact-entries: 50 }
workload: { clients: 2, watchers: 1, keys: 4, operations: 100, large-keys: 2048 }
timeline:
  - at: 300ms
    crash: { node: n3, restart: 2s }
expect: { marks: [script.finished] }
