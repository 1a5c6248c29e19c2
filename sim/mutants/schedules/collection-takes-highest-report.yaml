schedule: 1
name: collection-takes-highest-report
seed: 19
cluster: { flare: { split-size: 64MiB } }
workload: { clients: 1, actors: true, lifetime: true, watchers: 0, operations: 60, duration: 24s, think-time: 900ms }
expect: { all-steps: false }
