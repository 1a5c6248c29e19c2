schedule: 1
name: recovery-keeps-history
seed: 17
cluster: { nodes: 1, fidelity: adversarial }
workload: { clients: 1, watchers: 0, keys: 5, operations: 0, think-time: 90ms, disaster: forced-recovery, tight-limits: true }
expect: { all-steps: false }
