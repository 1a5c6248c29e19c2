# Without n2, the voters would be n1, which is down, and n3.
schedule: 1
name: a voter is removed while another is down
seed: 1
cluster: { nodes: 3 }
workload: { clients: 2, watchers: 0, keys: 2, operations: 60, think-time: 300ms }
timeline:
  - { at: 2s, crash: { node: n1, restart: 6s } }
  - { at: 3s, remove: { node: n2 } }
