schedule: 1
name: stale-epoch-served
seed: 1
cluster: { compact-entries: 20, flare: { split-size: 12KiB, keep-versions: 2s, timestamp-window: 300ms } }
workload: { clients: 9, watchers: 0, keys: 3, duration: 3s, think-time: 60ms, late: { share: 10%, by: 1ms..300ms } }
expect: { all-steps: false }
