schedule: 1
name: read-passes-the-log
seed: 3
cluster: { compact-entries: 20, flare: { split-size: 12KiB, keep-versions: 2s, timestamp-window: 300ms } }
workload: { clients: 10, keys: 3, duration: 3s, think-time: 60ms, late: { share: 10%, by: 1ms..300ms } }
timeline:
  - { at: 1s, for: 7s, slow-disk: { node: all, sync: 1ms..20ms } }
  - { at: 2s, region: { action: split, tries: 3 } }
  - { at: 3.5s, region: { action: split, tries: 3 } }
  - { at: 5s, region: { action: split, tries: 3 } }
  - { at: 2s, region: { action: transfer } }
  - { at: 2.4s, region: { action: transfer } }
  - { at: 2.8s, region: { action: transfer } }
  - { at: 3.2s, region: { action: transfer } }
  - { at: 3.6s, region: { action: transfer } }
  - { at: 4s, region: { action: transfer } }
  - { at: 4.4s, region: { action: transfer } }
  - { at: 4.8s, region: { action: transfer } }
  - { at: 3s, crash: { node: follower, point: in-flight, restart: 2s } }
expect: { all-steps: false }
