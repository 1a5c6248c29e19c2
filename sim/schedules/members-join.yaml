# yaml-language-server: $schema=schedule.schema.json
# Nodes join in each role and catch up by snapshot. The node that records a step loses power.
schedule: 1
name: nodes join in each role
seed: 1
cluster: { nodes: 3, joining-nodes: 3, compact-entries: 60 }
workload: { clients: 4, operations: 600, think-time: 100ms }
timeline:
  - { at: 2s, join: { node: n4, role: voter } }
  - { at: 5s, join: { node: n5, role: learner } }
  - { at: 6s, join: { node: n6, role: store } }
  - { at: 8s, promote: { node: n5 } }
  - { at: 9s, invalid-change: { change: promote-store } }
  - { on: { mark: roster.joining }, crash: { node: trigger, restart: 500ms } }
  - { on: { mark: raft.learner-promoted }, crash: { node: trigger, restart: 500ms } }
  - { on: { mark: roster.promoted }, crash: { node: all, restart: 500ms } }
expect:
  marks: [roster.active.voter, roster.active.learner, roster.active.store, roster.promoted]
