# This seed ends with a costly guardrail on the whole system.
schedule: 1
name: costly-rule-locks-out
seed: 66
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
