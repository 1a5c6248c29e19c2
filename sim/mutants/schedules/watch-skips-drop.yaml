# Watches start in the past, while the namespace is dropped and created again.
schedule: 1
name: watch-skips-drop
seed: 3
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 2, duration: 12s, think-time: 200ms, mix: [put, watch], background: [drops] }
