schedule: 1
name: actors change while clients search
seed: 1
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { actors: true, clients: 2, duration: 4s, think-time: 100ms }
