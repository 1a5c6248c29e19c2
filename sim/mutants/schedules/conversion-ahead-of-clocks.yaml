# The second namespace keeps changing its mode, also in the seconds after a restore.
schedule: 1
name: conversion-ahead-of-clocks
seed: 1
cluster: { nodes: 1, flare: { split-size: 192KiB } }
workload: { clients: 2, watchers: 0, keys: 3, operations: 200, think-time: 200ms, mix: [ put, eventual-write, timestamps ], background: [ modes, restore ] }
