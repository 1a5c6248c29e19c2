# The slow disk delays the registration of a child, whose leader meanwhile asks the store to create it.
schedule: 1
name: split-reported-early
seed: 2
cluster: { flare: { split-size: 64KiB } }
workload: { clients: 2, keys: 6, duration: 8s, think-time: 3s, mix: [put] }
timeline:
  - { at: 2900ms, for: 4s, slow-disk: { node: n3, sync: 1200ms..1500ms } }
  - { at: 3s, region: { action: split, tries: 40 } }
