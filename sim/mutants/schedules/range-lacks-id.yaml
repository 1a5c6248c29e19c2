# This seed ends with reads of ranges around a key that a guardrail protects.
schedule: 1
name: range-lacks-id
seed: 29
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
