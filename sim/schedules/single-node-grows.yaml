# yaml-language-server: $schema=schedule.schema.json
# A single node serves and restarts on its own, and then grows to three voters and shrinks again.
schedule: 1
name: a single node grows and shrinks
seed: 1
cluster: { nodes: 1, joining-nodes: 2, flare: { split-size: 8KiB } }
workload: { clients: 2, keys: 3, duration: 22s, think-time: 400ms }
timeline:
  - { at: 2s, crash: { node: n1, restart: 200ms } }
  - { at: 4s, join: { node: n2, role: voter } }
  - { at: 7s, join: { node: n3, role: voter } }
  - { at: 13s, remove: { node: n1 } }
  - { at: 18s, remove: { node: n2 } }
expect: { marks: [roster.active.voter, roster.removed] }
