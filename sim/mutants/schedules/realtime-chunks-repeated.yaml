schedule: 1
name: realtime-chunks-repeated
seed: 1
cluster: { nodes: 0, flare: { split-size: 1MiB } }
workload: { actors: true, custom: true, realtime: true, clients: 4, operations: 40, think-time: 100ms, faults: [drop-sockets] }
expect: { all-steps: false }
