schedule: 1
name: deleted-key-pair-returns
seed: 4
cluster: { nodes: 1, fidelity: adversarial, compact-entries: 20, iam: true }
workload: { watchers: 0, operations: 445, duration: 38s, think-time: 205.714ms, in-flight: 2 }
expect: { all-steps: false }
