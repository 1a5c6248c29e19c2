# This seed ends with the largest batch, in an eventual namespace.
schedule: 1
name: eventual-batch-limit-too-low
seed: 8
cluster: { nodes: 1, flare: { split-size: 4KiB } }
workload: { clients: 1, watchers: 0, keys: 3, operations: 20, think-time: 200ms, mix: [ put ], background: [ limits ] }
