schedule: 1
name: snapshot-misses-sessions
seed: 5
cluster: { compact-entries: 20, flare: { split-size: 12KiB, keep-versions: 2s, timestamp-window: 300ms } }
workload: { clients: 10, keys: 3, operations: 364, duration: 6s, think-time: 60ms, late: { share: 10%, by: 1ms..300ms } }
timeline:
  - { at: 2.2s, region: { action: transfer } }
  - { at: 2s, crash: { node: follower, point: in-flight, restart: 2s } }
expect: { all-steps: false }
