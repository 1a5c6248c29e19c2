# The simulator's cache is so small that any workload makes it evict.
schedule: 1
name: cache-pages-shared
seed: 1
cluster: { nodes: 1 }
workload: { clients: 4, operations: 300, duration: 3s }
