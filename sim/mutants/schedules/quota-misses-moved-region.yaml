# Each region has one replica, so the placement driver moves the regions of the namespace whose quota the epilogue checks.
schedule: 1
name: quota-misses-moved-region
seed: 3
cluster: { nodes: 5, flare: { split-size: 192KiB, replicas: 1 } }
workload: { clients: 2, watchers: 0, keys: 3, operations: 20, mix: [ put, get ], background: [ quotas, second-namespace ] }
