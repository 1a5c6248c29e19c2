# Regions split while most session clients wait to retry a write whose response they discarded.
schedule: 1
name: session writes are retried after a split
seed: 1
cluster: { flare: { split-size: 64KiB } }
workload: { clients: 24, keys: 6, operations: 400, think-time: 400ms, mix: [put] }
timeline:
  - { at: 0s, lose-calls: { replies: 30% }, for: 60s }
  - at: 5s
    every: 1s
    until: 8s
    region: { action: split, tries: 20 }
expect: { marks: [region.split] }
