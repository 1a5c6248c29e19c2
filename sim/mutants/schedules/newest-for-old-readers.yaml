schedule: 1
name: newest-for-old-readers
seed: 5
cluster: { compact-entries: 20, flare: { split-size: 12KiB, keep-versions: 2s, timestamp-window: 300ms } }
workload: { clients: 1, watchers: 0, keys: 3, operations: 0, think-time: 60ms, late: { share: 10%, by: 1ms..300ms } }
expect: { all-steps: false }
