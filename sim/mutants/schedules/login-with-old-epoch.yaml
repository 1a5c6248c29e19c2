# This seed ends with an attack, and every attack begins with a login just after a revocation.
schedule: 1
name: login-with-old-epoch
seed: 51
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
