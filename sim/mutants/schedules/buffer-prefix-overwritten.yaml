# Clients delete prefixes, which they pass as Buffers.
schedule: 1
name: buffer-prefix-overwritten
seed: 1
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 2, key-shape: binary, keys: 10, duration: 3s, think-time: 30ms, mix: [put, delete-range] }
