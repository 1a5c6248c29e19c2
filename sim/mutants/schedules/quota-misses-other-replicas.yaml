schedule: 1
name: quota-misses-other-replicas
seed: 4
cluster: { fidelity: adversarial, compact-entries: 20, flare: { split-size: 3KiB, store-down-time: 4s, keep-versions: 3s, timestamp-window: 1s, collect-every: 2s, page-rows: 2, sessions: 2, keep-tombstones: 24h } }
workload: { clients: 1, watchers: 0, keys: 3, operations: 0, think-time: 96ms, in-flight: 4, key-shape: binary, background: [ eventual, regions, feeds, quotas, backups, second-namespace ] }
expect: { all-steps: false }
