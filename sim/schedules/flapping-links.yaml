# yaml-language-server: $schema=schedule.schema.json
# Links flap faster than the election timeout. Pre-vote must keep the affected node from disrupting
# the others.
schedule: 1
name: flapping links
seed: 33
workload: { clients: 5, keys: 8, operations: 2000, think-time: 30ms }
timeline:
  - at: 2s
    for: 8s
    flap: { from: n3, to: rest, up: 150ms, down: 700ms }
  - at: 12s
    for: 8s
    flap: { from: leader, to: rest, up: 400ms, down: 300ms }
