schedule: 1
name: busy regions split and change leaders
seed: 1
cluster:
  compact-entries: 20
  keep-entries: 5
  flare: { split-size: 12KiB, keep-versions: 2s, timestamp-window: 300ms }
workload:
  { clients: 10, keys: 3, duration: 9s, think-time: 60ms, late: { share: 10%, by: 1ms..300ms } }
timeline:
  - { at: 1s, for: 7s, slow-disk: { node: all, sync: 1ms..20ms } }
  - { at: 2s, every: 1500ms, until: 8s, region: { action: split, tries: 3 } }
  - { at: 2s, every: 400ms, until: 9s, region: { action: transfer } }
  - { at: 3s, crash: { node: follower, point: in-flight, restart: 2s } }
  - { at: 6500ms, crash: { node: leader, point: in-flight, restart: 200ms } }
expect: { all-steps: false }
