/** The nodes' resources and the services' latency over time. */

import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { lineCharts } from '../../../src/local/line-chart.ts'
import { diskBytes, memoryBytes } from '../../../src/local/usage.ts'
import { measure, type ServiceCall } from '../../engine/service.ts'
import type { RealCluster } from '../cluster.ts'

const MIB = 1 << 20

export class Samples {
  /** By chart and line. `x` is in minutes. */
  readonly #charts: Record<string, Record<string, { x: number; y: number }[]>> = {}
  readonly #counted = new Map<string, number>()
  #minutes = 0

  take(nowUs: number, cluster: RealCluster, services: Record<string, readonly ServiceCall[]>) {
    this.#minutes = nowUs / 60e6
    for (const { name, local, files, isListening } of cluster.members) {
      const pid = cluster.local.processes.get(local)?.pid
      if (!isListening || !files || pid === undefined) continue
      try {
        const memory = memoryBytes(pid, 'VmRSS')
        // A killed process has none while it awaits its parent.
        if (memory === 0) continue
        this.#add('Disk, MiB', name, diskBytes(files.data) / MIB)
        this.#add('LevelDB tables, MiB', name, diskBytes(files.data, '.ldb') / MIB)
        this.#add('Resident memory, MiB', name, memory / MIB)
        this.#add('File descriptors', name, readdirSync(`/proc/${pid}/fd`).length)
      } catch {
        // The process has just exited, or the system has no /proc.
      }
    }
    for (const [service, all] of Object.entries(services)) {
      const calls = all.slice(this.#counted.get(service))
      this.#counted.set(service, all.length)
      const { latencyUs } = measure({ calls, leaderChangesUs: [] })
      if (latencyUs === undefined) continue
      for (const p of ['p50', 'p99'] as const)
        this.#add(`Latency ${p}, ms`, service, latencyUs[p] / 1000)
    }
  }

  #add(chart: string, line: string, value: number): void {
    this.#charts[chart] ??= {}
    this.#charts[chart][line] ??= []
    this.#charts[chart][line].push({ x: this.#minutes, y: Math.round(value * 10) / 10 })
  }

  save(directory: string, title: string): void {
    const charts = Object.entries(this.#charts).map(([title, lines]) => ({
      title,
      lines: Object.entries(lines).map(([name, points]) => ({ name, points })),
    }))
    const figure = { title, xUnit: 'minutes', isLogarithmic: false }
    writeFileSync(join(directory, 'soak.json'), JSON.stringify(charts))
    writeFileSync(join(directory, 'soak.svg'), lineCharts(charts, figure))
  }

  /** Medians. The first third is left out, because caches and logs are still filling. */
  levels() {
    return Object.entries(this.#charts).flatMap(([resource, lines]) =>
      Object.entries(lines).map(([of, points]) => {
        const [middleThird, lastThird] = [2, 3].map((third) => {
          const inside = points.filter(({ x }) => Math.ceil(3 * (x / this.#minutes)) === third)
          return inside.sort((a, b) => a.y - b.y)[inside.length >> 1]?.y
        })
        return { resource, of, middleThird, lastThird }
      }),
    )
  }
}
