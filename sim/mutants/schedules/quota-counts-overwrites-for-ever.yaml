# The run ends with overwrites in an eventual namespace that has a quota.
schedule: 1
name: quota-counts-overwrites-for-ever
seed: 1
cluster: { nodes: 1, flare: { split-size: 192KiB } }
workload: { clients: 2, watchers: 0, keys: 3, operations: 20, mix: [ put, get ], background: [ quotas, second-namespace ] }
