schedule: 1
name: split-reported-early
seed: 1
cluster: { shards: 1, flare: { split-size: 64KiB } }
workload: { clients: 2, keys: 6, duration: 9s, think-time: 200ms, mix: [put] }
timeline:
  - { at: 3s, region: { action: split, tries: 40 } }
  - { on: { mark: region.split, occurrence: 3 }, for: 3s, stall-disk: { node: trigger } }
expect: { all-steps: false }
