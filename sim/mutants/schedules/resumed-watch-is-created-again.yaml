# A watch's stream breaks, and the client resumes it.
schedule: 1
name: resumed-watch-is-created-again
seed: 3
cluster: { nodes: 1 }
workload: { clients: 2, watchers: 2, duration: 3s, think-time: 50ms }
timeline:
  - { at: 0s, for: 3s, lose-calls: { replies: 30% } }
