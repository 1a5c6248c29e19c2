# yaml-language-server: $schema=schedule.schema.json
# An upgrade, a rollback and a second upgrade. A member is rolled back just as the cluster version is raised.
schedule: 1
name: a rolling upgrade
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
expect:
  marks:
    [
      upgrade.refused,
      upgrade.disk-raised,
      roster.upgraded,
      upgrade.rollback-refused,
      roster.active.voter,
    ]
