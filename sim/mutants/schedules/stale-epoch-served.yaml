# A router that has missed a split writes with the old epoch.
schedule: 1
name: stale-epoch-served
seed: 1
cluster: { nodes: 1, flare: { split-size: 3KiB } }
workload: { clients: 1, duration: 6s, think-time: 300ms, mix: [put], background: [stale-requests] }
