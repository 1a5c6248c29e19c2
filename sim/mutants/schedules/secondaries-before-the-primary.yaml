schedule: 1
name: secondaries-before-the-primary
seed: 11
cluster: { compact-entries: 20, flare: { split-size: 12KiB, keep-versions: 2s, timestamp-window: 300ms } }
workload: { clients: 10, keys: 3, operations: 247, duration: 5s, think-time: 60ms, late: { share: 10%, by: 1ms..300ms } }
timeline:
  - { at: 2.4s, region: { action: transfer } }
  - { at: 3s, crash: { node: follower, point: in-flight, restart: 2s } }
expect: { all-steps: false }
