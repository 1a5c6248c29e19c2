# A member is rolled back before it hears of the new cluster version.
schedule: 1
name: a rollback races with a finalization
seed: 1
cluster: { nodes: 3, joining-nodes: 1 }
workload: { clients: 2, duration: 22s, think-time: 200ms }
timeline:
  - { at: 2s, install: { node: n1 } }
  - { at: 4s, install: { node: n2 } }
  - { at: 7s, finalize: {} }
  - { at: 8s, install: { node: n1, release: old } }
  - { at: 10s, install: { node: n3 } }
  - { at: 12s, install: { node: n1 } }
  - { at: 16s, finalize: {} }
  - { on: { mark: roster.upgraded }, install: { node: follower, release: old, restart: 0s } }
  - { at: 19s, join: { node: n4 } }
