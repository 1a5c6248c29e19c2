schedule: 1
name: session-write-not-deduplicated
seed: 13
cluster: { compact-entries: 20, flare: { split-size: 12KiB, keep-versions: 2s, timestamp-window: 300ms } }
workload: { clients: 10, keys: 3, duration: 9s, think-time: 60ms, late: { share: 10%, by: 1ms..300ms } }
timeline:
  - { at: 1s, for: 7s, slow-disk: { node: all, sync: 1ms..20ms } }
  - { at: 2s, region: { action: split, tries: 3 } }
  - { at: 3.5s, region: { action: split, tries: 3 } }
  - { at: 5s, region: { action: split, tries: 3 } }
  - { at: 6.5s, region: { action: split, tries: 3 } }
  - { at: 8s, region: { action: split, tries: 3 } }
  - { at: 2s, region: { action: transfer } }
  - { at: 2.4s, region: { action: transfer } }
  - { at: 2.8s, region: { action: transfer } }
  - { at: 3.2s, region: { action: transfer } }
  - { at: 3.6s, region: { action: transfer } }
  - { at: 4s, region: { action: transfer } }
  - { at: 4.4s, region: { action: transfer } }
  - { at: 4.8s, region: { action: transfer } }
  - { at: 5.2s, region: { action: transfer } }
  - { at: 5.6s, region: { action: transfer } }
  - { at: 6s, region: { action: transfer } }
  - { at: 6.4s, region: { action: transfer } }
  - { at: 6.8s, region: { action: transfer } }
  - { at: 7.2s, region: { action: transfer } }
  - { at: 7.6s, region: { action: transfer } }
  - { at: 8s, region: { action: transfer } }
  - { at: 8.4s, region: { action: transfer } }
  - { at: 8.8s, region: { action: transfer } }
  - { at: 3s, crash: { node: follower, point: in-flight, restart: 2s } }
  - { at: 6.5s, crash: { node: leader, point: in-flight, restart: 200ms } }
expect: { all-steps: false }
