# The slow disk delays the registration of a child, whose leader meanwhile asks the store to create it.
schedule: 1
name: split-reported-early
seed: 2
cluster: { flare: { split-size: 64KiB } }
workload: { clients: 2, keys: 6, duration: 8s, think-time: 300ms, mix: [put] }
timeline:
  - { at: 3s, region: { action: split, tries: 40 } }
  - {
      on: { mark: region.split, occurrence: 3 },
      for: 3s,
      slow-disk: { node: trigger, sync: 600ms..800ms },
    }
