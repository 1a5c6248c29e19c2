# yaml-language-server: $schema=schedule.schema.json
# A dead node is replaced and the leader is removed. While one of the last three voters is down, the
# removal of another must be refused.
schedule: 1
name: members leave
seed: 1
cluster: { nodes: 4, joining-nodes: 1, compact-entries: 60 }
workload: { clients: 4, operations: 600, think-time: 150ms }
timeline:
  - { at: 3s, replace: { node: n4, by: n5, dead: true } }
  - { at: 8s, transfer: { node: n3 } }
  - { at: 9s, remove: { node: n3 } }
  - { at: 13s, crash: { node: n1, restart: 6s } }
  - { at: 17s, remove: { node: n2 } }
  - { at: 18s, invalid-change: { change: join-removed-key } }
  - { on: { mark: raft.joint-entered }, crash: { node: trigger, restart: 500ms } }
expect:
  marks: [member.lost, member.removed-exits, member.intrusion, member.refused.would-lose-quorum]
