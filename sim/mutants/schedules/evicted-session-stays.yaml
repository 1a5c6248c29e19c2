# The region remembers fewer sessions than there are clients.
schedule: 1
name: evicted-session-stays
seed: 1
cluster: { nodes: 1, flare: { split-size: 1MiB, sessions: 2 } }
workload: { clients: 6, duration: 2s, think-time: 100ms, mix: [put] }
