# yaml-language-server: $schema=schedule.schema.json
# A region writes its rows lazily, and a crash loses them while their namespace is being dropped. So
# acknowledged writes never reach a disk as rows, and the checkers must still know their versions.
schedule: 1
name: a namespace is dropped before its last rows are written
seed: 941015
cluster:
  {
    nodes: 1,
    shards: 1,
    compact-entries: 60,
    flare:
      {
        split-size: 3KiB,
        keep-versions: 3s,
        timestamp-window: 1s,
        collect-every: 2s,
        page-rows: 5,
        merge: true,
      },
  }
clocks:
  n1: { skew: -37ms, drift: 238ppm }
workload:
  {
    clients: 7,
    watchers: 0,
    keys: 6,
    operations: 163,
    think-time: 320ms,
    in-flight: 4,
    key-shape: text,
    background: [regions, backups, second-namespace, drops, restore],
    late: { share: 20%, by: 100ms..900ms },
    router-crashes: 0.2%,
  }
timeline:
  - {
      on: { mark: region.peer-removed, occurrence: 2 },
      after: 218us,
      crash: { node: all, point: queued, restart: 325.902ms },
    }
expect: { all-steps: false }
