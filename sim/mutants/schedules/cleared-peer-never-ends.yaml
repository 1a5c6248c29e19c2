schedule: 1
name: cleared-peer-never-ends
seed: 1
cluster: { nodes: 1, flare: { split-size: 64KiB } }
workload: { clients: 1, keys: 2, duration: 6s, think-time: 300ms, mix: [put] }
timeline:
  - { at: 2s, region: { action: split, tries: 40 } }
  - { on: { mark: region.split }, after: 500ms, region: { action: merge, tries: 40 } }
  - { on: { mark: region.merged }, for: 3s, slow-disk: { node: n1, sync: 100ms..100ms } }
  - { on: { mark: region.merged }, after: 250ms, throw: { node: n1, actor: region } }
  - { on: { mark: region.merged }, after: 400ms, throw: { node: n1, actor: region } }
  - { on: { mark: region.merged }, after: 550ms, throw: { node: n1, actor: region } }
  - { on: { mark: region.merged }, after: 700ms, throw: { node: n1, actor: region } }
  - { on: { mark: region.merged }, after: 850ms, throw: { node: n1, actor: region } }
  - { on: { mark: region.merged }, after: 1000ms, throw: { node: n1, actor: region } }
  - { on: { mark: region.merged }, after: 1150ms, throw: { node: n1, actor: region } }
  - { on: { mark: region.merged }, after: 1300ms, throw: { node: n1, actor: region } }
  - { on: { mark: region.merged }, after: 1450ms, throw: { node: n1, actor: region } }
expect: { all-steps: false }
