# Transactions take random steps on few keys.
schedule: 1
name: insert-then-delete-destroys
seed: 1
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 2, keys: 3, duration: 4s, think-time: 20ms, mix: [transact] }
