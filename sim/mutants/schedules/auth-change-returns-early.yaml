schedule: 1
name: auth-change-returns-early
seed: 1
cluster: { nodes: 1 }
workload: { clients: 1, watchers: 0, operations: 0, think-time: 400ms, etcd-auth: true }
expect: { all-steps: false }
