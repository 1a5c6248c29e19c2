# yaml-language-server: $schema=schedule.schema.json
# A prewrite is so late that the router sends it again. The second copy meets a lock, and the transaction
# aborts. A rollback must keep the first copy from locking the key when it arrives.
schedule: 1
name: prewrites arrive after their transaction aborted
seed: 1
cluster: { nodes: 1, flare: { split-size: 3KiB } }
workload:
  clients: 24
  keys: 6
  operations: 300
  think-time: 20ms
  mix: [transfer]
  late: { share: 20%, by: 800ms..1800ms }
timeline:
  - { at: 0s, region: { action: split, tries: 10 } }
