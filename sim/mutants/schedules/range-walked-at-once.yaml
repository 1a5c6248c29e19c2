# Single requests cover far more keys than fit in a slice.
schedule: 1
name: large requests to one member
seed: 1
cluster: { nodes: 1 }
workload: { clients: 1, watchers: 0, keys: 4, operations: 10, large-keys: 2048 }
