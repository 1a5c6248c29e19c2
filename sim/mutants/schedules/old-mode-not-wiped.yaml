# Deleted keys are soon collected in strong mode, so that no tombstone hides their old eventual rows.
schedule: 1
name: a namespace returns to its earlier mode
seed: 1
cluster:
  nodes: 1
  flare: { split-size: 64KiB, keep-versions: 1s, keep-tombstones: 60m }
workload: { clients: 1, keys: 2, operations: 5, mix: [put, get, delete, eventual-write, eventual-write, eventual-read], background: [eventual, modes] }
timeline: []
