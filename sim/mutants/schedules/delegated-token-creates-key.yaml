schedule: 1
name: delegated-token-creates-key
seed: 19
cluster: { nodes: 5, joining-nodes: 1, fidelity: adversarial, compact-entries: 20, iam: true }
workload: { clients: 3, watchers: 0, operations: 452, duration: 22s, think-time: 205.714ms, in-flight: 2 }
expect: { all-steps: false }
