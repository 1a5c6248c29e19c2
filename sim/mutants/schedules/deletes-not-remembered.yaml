schedule: 1
name: deletes-not-remembered
seed: 2
cluster: { compact-entries: 20, flare: { split-size: 12KiB, keep-versions: 2s, timestamp-window: 300ms } }
workload: { clients: 4, watchers: 0, keys: 3, operations: 42, duration: 3s, think-time: 60ms, late: { share: 10%, by: 1ms..300ms } }
expect: { all-steps: false }
