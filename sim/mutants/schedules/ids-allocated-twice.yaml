schedule: 1
name: ids-allocated-twice
seed: 3
cluster: { compact-entries: 20, flare: { split-size: 12KiB, keep-versions: 2s, timestamp-window: 300ms } }
workload: { clients: 10, keys: 3, operations: 345, duration: 11s, think-time: 60ms, late: { share: 10%, by: 1ms..300ms } }
timeline:
  - { at: 6.5s, region: { action: split, tries: 3 } }
  - { at: 5.2s, region: { action: transfer } }
  - { at: 5.6s, region: { action: transfer } }
  - { at: 6s, region: { action: transfer } }
  - { at: 6.4s, region: { action: transfer } }
  - { at: 6.8s, region: { action: transfer } }
  - { at: 6.5s, crash: { node: leader, point: in-flight, restart: 200ms } }
expect: { all-steps: false }
