schedule: 1
name: read-timestamp-not-recorded
seed: 5
cluster: { compact-entries: 20, flare: { split-size: 12KiB, keep-versions: 2s, timestamp-window: 300ms } }
workload: { clients: 9, watchers: 0, keys: 3, operations: 350, duration: 4s, think-time: 60ms, late: { share: 10%, by: 1ms..300ms } }
expect: { all-steps: false }
