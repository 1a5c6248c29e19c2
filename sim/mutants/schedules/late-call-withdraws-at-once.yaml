# Without faults, a waiting call must keep its place in the queue, whichever of two calls arrives first.
schedule: 1
name: late-call-withdraws-at-once
seed: 1
workload: { clients: 1, watchers: 0, keys: 1, operations: 10, locks: true }
timeline: []
