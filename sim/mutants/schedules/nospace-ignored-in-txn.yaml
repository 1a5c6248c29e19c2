schedule: 1
name: busy operator
seed: 1
cluster: { nodes: 3 }
workload: { clients: 3, watchers: 0, keys: 4, duration: 8s, think-time: 60ms, maintenance: true }
timeline: []
