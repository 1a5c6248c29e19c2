schedule: 1
name: calls-left-wait-stays
seed: 18
cluster: { nodes: 0, user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, calls: true, faults: [ lose-calls, race-timers, evict-actors, drop-sockets, lose-broadcasts ], only: [ c3.65@43266221009, c3.66@43266300000, c3.67@43266400000, c3.71@43267000000, c3.72@43270000000, c3.73@43270100000, c3.74@43272200000, c3.75@43272331696 ], operations: 400, think-time: 100ms }
expect: { all-steps: false }
