# yaml-language-server: $schema=schedule.schema.json
# Tickets are created, redeemed and revoked while nodes fail, clocks disagree, and a member that some
# of the tickets name is removed.
schedule: 1
name: tickets
seed: 1
cluster: { nodes: 4 }
workload: { clients: 1, watchers: 0, operations: 40, think-time: 400ms, tickets: true }
timeline:
  - { at: 3s, for: 3s, slow-disk: { node: n1, sync: 20ms..120ms } }
  - { at: 5s, clock: { node: n2, jump: 1s } }
  - { at: 7s, crash: { node: n1, restart: 1s } }
  - { at: 10s, remove: { node: n4 } }
  - { at: 14s, crash: { node: n2, restart: 1s } }
  - { at: 17s, crash: { node: n3, restart: 1s } }
expect: { marks: [roster.removed] }
