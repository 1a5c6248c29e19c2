/** A thread that returns what it gets: as a task of piscina, or through its own port. */

import { parentPort, workerData } from 'node:worker_threads'

if (workerData === 'port') parentPort?.on('message', (value) => parentPort?.postMessage(value))

export default (value: unknown): unknown => value
