# Clients scan old snapshots of keys that have changed since.
schedule: 1
name: scan-cache-hides-old-versions
seed: 1
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 8, duration: 3s, think-time: 30ms, mix: [put, scan, scan-past, timestamps] }
