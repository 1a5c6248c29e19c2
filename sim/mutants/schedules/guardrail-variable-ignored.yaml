schedule: 1
name: guardrail-variable-ignored
seed: 35
cluster: { nodes: 5, shards: 2, compact-entries: 60, iam: true, flare: { split-size: 16KiB, timestamp-window: 300ms } }
workload: { watchers: 0, keys: 3, operations: 700, think-time: 205.714ms, in-flight: 2 }
timeline:
  - { at: 0us, for: 25s, lose-calls: { replies: 1% } }
  - { at: 0us, for: 25s, repeat-calls: { share: 2% } }
  - { on: { mark: raft.change-proposed, occurrence: 5 }, after: 736us, crash: { node: leader, point: queued, restart: 126.127ms } }
  - { on: { mark: raft.conflict-truncated, occurrence: 2 }, after: 1.935ms, throw: { node: random, point: queued } }
  - { on: { mark: raft.elected, occurrence: 12 }, after: 2.045ms, crash: { node: trigger, point: durable, restart: 137.36ms } }
  - { on: { mark: kv.entry-paused, occurrence: 35 }, after: 2.627ms, crash: { node: all, point: durable, restart: 307.71ms } }
  - { at: 2.874072s, disconnect: { from: n3, to: n5 } }
  - { at: 3.56668s, for: 5.798944s, slow-disk: { node: leader, sync: 12.464ms..145.588ms } }
  - { at: 4.882249s, transfer: { node: n5 } }
  - { at: 5.271345s, throw: { node: leader, actor: watch-server, point: queued } }
  - { at: 5.800027s, for: 6.120384s, partition: { from: n3, to: n3 } }
  - { at: 6.44736s, crash-shard: { node: n1, shard: 0, point: queued } }
  - { at: 6.550171s, stop: { node: leader, restart: 2.902941s } }
  - { at: 6.728286s, for: 2.808174s, full-disk: { node: n5, free: 100MiB } }
  - { at: 6.736315s, throw: { node: leader, actor: lease-expirer, point: in-flight } }
  - { at: 7.090441s, disconnect: { from: n4, to: n3 } }
  - { at: 9.529466s, crash: { node: n3, point: durable, restart: 136.28ms } }
  - { at: 10.830105s, disconnect: { from: leader, to: n5 } }
  - { at: 10.986362s, disconnect: { from: n4, to: n5 } }
  - { at: 11.014807s, for: 625.94ms, slow-disk: { node: n4, sync: 23.954ms..2.412476s } }
  - { at: 11.300478s, for: 1.244871s, misconfigure: { node: n4, mistake: copied-config } }
  - { at: 11.39513s, for: 706.779ms, partition: { from: minority, to: rest, direction: one-way } }
  - { at: 12.62649s, for: 1.001998s, stall-disk: { node: n1 } }
  - { at: 13.293054s, for: 4.584906s, slow-disk: { node: n3, sync: 13.495ms..1.313318s } }
  - { at: 13.491545s, clock: { node: n4, jump: -2.478s, drift: -86ppm } }
  - { at: 14.896198s, clock: { node: n4, jump: 1.485s, drift: 778ppm } }
  - { at: 17.185255s, for: 711.021ms, partition: { from: minority, to: rest } }
  - { at: 17.233362s, crash-shard: { node: n2, shard: 0 } }
  - { at: 17.485745s, for: 816.395ms, pause: { node: leader } }
  - { at: 17.776753s, crash: { node: n2, point: durable, restart: 315.646ms } }
  - { at: 19.562982s, for: 6.8948s, partition: { from: n1, to: rest } }
  - { at: 20.379063s, for: 1.549054s, partition: { from: leader, to: rest, direction: one-way } }
  - { at: 20.941295s, for: 2.784677s, flap: { from: n1, to: rest, up: 506.347ms, down: 874.202ms } }
  - { at: 22.663511s, for: 4.172231s, partition: { from: n2, to: rest, direction: one-way } }
  - { at: 23.424284s, throw: { node: leader, actor: lease-expirer, point: in-flight } }
  - { at: 23.872873s, for: 1.640352s, flap: { from: leader, to: rest, up: 65.974ms, down: 854.26ms } }
  - { at: 24.206434s, disconnect: { from: leader, to: n4 } }
  - { at: 24.299637s, transfer: { node: n5 } }
  - { at: 24.830212s, crash: { node: leader, point: queued, restart: 232.658ms } }
  - { at: 25.660111s, change-shards: { node: n1, shards: 0, restart: 260.043ms } }
expect: { all-steps: false }
