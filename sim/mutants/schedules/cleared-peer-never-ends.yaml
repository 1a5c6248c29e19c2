# The source's actor restarts once it has deleted its last rows.
# `throw` hits the older region, which is the source in half of the seeds.
schedule: 1
name: a merged source restarts without rows
seed: 36
cluster: { nodes: 1, flare: { split-size: 64KiB } }
workload: { clients: 0, keys: 2, duration: 5s }
timeline:
  - { at: 2s, region: { action: split, tries: 40 } }
  - { on: { mark: region.split }, after: 500ms, region: { action: merge, tries: 40 } }
  - { on: { mark: region.rows-deleted }, throw: { node: n1, actor: region } }
