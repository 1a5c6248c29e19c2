schedule: 1
name: commit-below-reader
seed: 6
cluster: { compact-entries: 20, flare: { split-size: 12KiB, keep-versions: 2s, timestamp-window: 300ms } }
workload: { clients: 10, watchers: 0, keys: 3, operations: 272, duration: 7s, think-time: 60ms, late: { share: 10%, by: 1ms..300ms } }
expect: { all-steps: false }
