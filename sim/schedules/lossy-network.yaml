# yaml-language-server: $schema=schedule.schema.json
# Frames are dropped, delayed and reordered for 18 s, and the leader is paused periodically.
schedule: 1
name: a lossy network
seed: 1010
cluster: { nodes: 5, fidelity: adversarial, compact-entries: 200 }
workload: { clients: 8, keys: 8, operations: 2000, think-time: 40ms }
timeline:
  - at: 1s
    for: 18s
    degrade-network: { drop: 8%, reorder: 25%, latency: 1ms..120ms }
  - every: 5s
    until: 20s
    for: 2500ms
    pause: { node: leader }
