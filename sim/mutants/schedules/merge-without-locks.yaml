# Commits are late, so the source of the merge holds locks of transactions that are half committed.
schedule: 1
name: a region with locks is merged
seed: 14
cluster: { flare: { split-size: 64KiB } }
workload:
  clients: 12
  keys: 24
  operations: 4000
  until: { mark: driver.source-destroyed }
  think-time: 100ms
  mix: [transfer]
  late: { share: 30%, by: 300ms..900ms }
timeline:
  - { at: 2s, region: { action: split, tries: 40 } }
  - { on: { mark: region.split }, after: 2s, region: { action: merge, tries: 40 } }
