# The first logins of the watchers take longer than their timeout.
schedule: 1
name: watch-ends-with-login
seed: 1
cluster: { nodes: 1 }
workload: { clients: 1, watchers: 4, duration: 6s, think-time: 1s, etcd-auth: true }
timeline:
  - { at: 0s, for: 1s, delay-calls: { share: 100%, by: 5s..6s } }
expect: { all-steps: false }
