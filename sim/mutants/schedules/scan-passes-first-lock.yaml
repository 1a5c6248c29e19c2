schedule: 1
name: scan-passes-first-lock
seed: 1
cluster: { nodes: 1, flare: { split-size: 8KiB } }
workload: { clients: 8, keys: 18, duration: 7s, think-time: 50ms, mix: [transfer, scan, scan-past], late: { share: 30%, by: 100ms..900ms } }
timeline: []
expect: { all-steps: false }
