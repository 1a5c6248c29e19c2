# yaml-language-server: $schema=schedule.schema.json
# Nodes are started with the wrong config or data directory. Each such process must exit without
# getting a link, and the others must keep serving.
schedule: 1
name: operator mistakes
seed: 1
cluster: { nodes: 3 }
workload: { clients: 4, operations: 1200, think-time: 150ms }
timeline:
  - { at: 2s, for: 8s, misconfigure: { node: n2, mistake: copied-config } }
  - { at: 2s, for: 8s, misconfigure: { node: n3, mistake: copied-directory } }
  - { at: 12s, for: 4s, misconfigure: { node: n1, mistake: old-directory } }
  - { at: 18s, for: 4s, misconfigure: { node: n2, mistake: foreign-directory } }
  - { at: 24s, for: 4s, misconfigure: { node: n3, mistake: other-settings } }
  - { at: 30s, for: 4s, misconfigure: { node: n1, mistake: edited-members } }
expect:
  marks:
    - identity.exit.copied-config
    - identity.exit.copied-directory
    - identity.exit.old-directory
    - identity.exit.foreign-directory
    - identity.exit.other-settings
    - identity.exit.edited-members
