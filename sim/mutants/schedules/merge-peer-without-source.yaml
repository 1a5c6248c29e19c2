schedule: 1
name: merge-peer-without-source
seed: 151
cluster: { fidelity: adversarial, compact-entries: 10, keep-entries: 0, flare: { split-size: 1MiB, keep-versions: 6s, timestamp-window: 1s } }
clocks:
  n1: { skew: 1.816s, drift: 234ppm }
  n2: { skew: -41ms, drift: -72ppm }
  n3: { skew: 432ms, drift: -381ppm }
  n4: { skew: 316ms, drift: 485ppm }
  n5: { skew: -1.667s, drift: 248ppm }
  n6: { skew: -1.517s, drift: 141ppm }
workload: { clients: 3, watchers: 0, keys: 3, operations: 120, duration: 29.643885s, think-time: 150ms, background: [backups] }
timeline:
  - { at: 4.7s, region: { action: split, tries: 30 } }
  - { at: 6.7s, crash: { node: n3, restart: 8.943885s } }
  - { at: 6.7s, region: { action: split, position: last, tries: 30 } }
  - { at: 15.643885s, for: 700ms, slow-reads: { node: [n1, n2], by: 500ms..8s } }
  - { at: 17.143885s, region: { action: merge, position: first, tries: 30 } }
  - { on: { mark: region.loading-merge-source, occurrence: 2 }, for: 50ms, slow-reads: { node: trigger, by: 8s..12s } }
  - { on: { mark: driver.merged }, region: { action: transfer, position: first, tries: 30 } }
expect: { all-steps: false }
