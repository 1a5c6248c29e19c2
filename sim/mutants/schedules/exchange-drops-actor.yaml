schedule: 1
name: exchange-drops-actor
seed: 17
cluster: { nodes: 5, joining-nodes: 1, fidelity: adversarial, compact-entries: 20, iam: true }
workload: { clients: 2, watchers: 0, operations: 123, duration: 8s, think-time: 205.714ms, in-flight: 2 }
expect: { all-steps: false }
