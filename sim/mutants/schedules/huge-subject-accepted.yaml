# This seed ends with a tenant who names a very long subject.
schedule: 1
name: huge-subject-accepted
seed: 48
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
