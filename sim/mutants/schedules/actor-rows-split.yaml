schedule: 1
name: actor-rows-split
seed: 2
cluster: { nodes: 1, flare: { split-size: 64KiB } }
workload: { clients: 4, actors: true, watchers: 0, operations: 80, duration: 12s, think-time: 100ms }
timeline:
  - { on: { mark: workload.started }, after: 500ms, region: { action: split, tries: 5 } }
expect: { all-steps: false }
