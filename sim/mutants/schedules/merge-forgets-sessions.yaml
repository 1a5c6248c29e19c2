# Regions merge while most session clients wait to retry a write whose response they discarded.
schedule: 1
name: session writes are retried after a merge
seed: 1
cluster: { flare: { split-size: 64KiB } }
workload: { clients: 24, keys: 6, operations: 4000, until: { mark: driver.source-destroyed }, think-time: 400ms, mix: [put] }
timeline:
  - { at: 0s, lose-calls: { replies: 30% }, for: 60s }
  - { at: 2s, region: { action: split, tries: 40 } }
  - { on: { mark: region.split }, after: 2s, region: { action: merge, tries: 40 } }
