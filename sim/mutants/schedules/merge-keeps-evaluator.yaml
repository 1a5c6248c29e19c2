schedule: 1
name: merge-keeps-evaluator
seed: 49
cluster: { nodes: 1, flare: { split-size: 64KiB } }
workload: { clients: 2, watchers: 0, keys: 6, duration: 4s, think-time: 60ms }
timeline:
  - { at: 2s, region: { action: split, tries: 40 } }
  - { on: { mark: region.split }, after: 500ms, region: { action: merge, tries: 40 } }
expect: { all-steps: false }
