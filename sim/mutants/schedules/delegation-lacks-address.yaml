# This seed ends with a delegation under a guardrail on addresses.
schedule: 1
name: delegation-lacks-address
seed: 60
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
