# One region holds far more keys than fit in a slice, and single requests cover them all.
schedule: 1
name: large requests to one region
seed: 1
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 1, keys: 4, operations: 10, large-keys: 2048 }
