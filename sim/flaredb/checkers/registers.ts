/**
 * Checks that writes and latest-value reads are linearizable per key. Versions give the order of
 * writes, so every response has a known position, which must agree with real time. A read that
 * found nothing is placed at the earliest deletion that fits.
 */

import type { VersionObserver } from '../../engine/checkers/regions/version-observer.ts'
import { shownBy, type Violation } from '../../engine/report.ts'
import type { FlareCall, ReadCall, TxnCall, WriteCall } from '../workload/history.ts'

/** What one call observed about one key. */
interface Observation {
  readonly key: string
  readonly client: string
  readonly invokeUs: number
  readonly returnUs: number
  readonly label: string
  /** The version that was read or written. Undefined if the key did not exist. */
  readonly version: bigint | undefined
  readonly isWrite: boolean
  readonly value: string | undefined
}

export function checkRegisters(
  calls: readonly FlareCall[],
  versions: VersionObserver,
): Violation[] {
  const keys = versions.keys()
  const observations = calls.flatMap((call) => observationsOf(call, keys))
  return [...Map.groupBy(observations, ({ key }) => key)].flatMap(([key, keyObservations]) =>
    checkKey(key, keyObservations, versions),
  )
}

/** `keys` lists all keys, which a scan implicitly reads. */
function observationsOf(call: FlareCall, keys: readonly string[]): Observation[] {
  if (call.returnUs === undefined) return []
  const span = { client: call.client, invokeUs: call.invokeUs, returnUs: call.returnUs }
  if (call.type === 'write') return writeObservations(call, span)
  if (call.type === 'txn') return txnObservations(call, span)
  if ((call.type !== 'get' && call.type !== 'scan') || call.readTs !== undefined) return []
  return readObservations(call, call.type === 'get' ? call.keys : keys, span)
}

type Span = Pick<Observation, 'client' | 'invokeUs' | 'returnUs'>

function writeObservations({ client, key, value, outcome }: WriteCall, span: Span): Observation[] {
  if (outcome === undefined || 'reason' in outcome) return []
  const label = `${client}’s ${outcome.type}`
  if (outcome.type === 'written') {
    return [{ ...span, key, label, version: outcome.version, isWrite: true, value }]
  }
  const version = outcome.found === 0n ? undefined : outcome.found
  return [{ ...span, key, label, version, isWrite: false, value: undefined }]
}

function txnObservations({ client, writes, outcome }: TxnCall, span: Span): Observation[] {
  if (outcome === undefined || !('type' in outcome) || outcome.type !== 'committed') return []
  const { commitTs: version } = outcome
  const label = `${client}’s commit`
  return writes.map(({ key, value }) => ({ ...span, key, label, version, isWrite: true, value }))
}

function readObservations(
  { client, rows }: ReadCall,
  keys: readonly string[],
  span: Span,
): Observation[] {
  if (rows === undefined) return []
  return keys.map((key) => {
    const row = rows.find((each) => each.key === key)
    const label = `${client}’s read`
    return { ...span, key, label, version: row?.version, isWrite: false, value: row?.value }
  })
}

function checkKey(
  key: string,
  observations: readonly Observation[],
  versions: VersionObserver,
): Violation[] {
  const violations: Violation[] = []
  const written = versions.historyOf(key)
  const deletions = [
    0n,
    ...written.filter(({ value }) => value === undefined).map((version) => version.commitTs),
  ]
  const byReturn = observations.toSorted((a, b) => a.returnUs - b.returnUs)
  const positions = new Map<Observation, bigint>()
  let floor = 0n
  let floorObservation: Observation | undefined
  let next = 0
  const report = (message: string, ...involved: (Observation | undefined)[]): void => {
    violations.push({
      invariant: 'flare.linearizable',
      message,
      keys: [key],
      ...shownBy(...involved),
    })
  }
  for (const observation of observations.toSorted((a, b) => a.invokeUs - b.invokeUs)) {
    for (; (byReturn[next]?.returnUs ?? Number.POSITIVE_INFINITY) < observation.invokeUs; next++) {
      const earlier = byReturn[next] as Observation
      const position = positions.get(earlier) ?? 0n
      if (position <= floor) continue
      floor = position
      floorObservation = earlier
    }
    const position = observation.version ?? deletions.find((deletion) => deletion >= floor)
    if (position === undefined) {
      report(
        `${observation.label} did not find ${key} after ${floorObservation?.label} at ${floor}`,
        observation,
        floorObservation,
      )
      continue
    }
    positions.set(observation, position)
    if (
      position < floor ||
      (observation.isWrite && position === floor && floorObservation !== undefined)
    ) {
      report(
        `${observation.label} of ${key} at ${position} was invoked after ${floorObservation?.label} at ${floor} returned`,
        observation,
        floorObservation,
      )
    }
    if (observation.version === undefined) continue
    const row = written.find(({ commitTs }) => commitTs === observation.version)
    const hasValue = observation.value !== undefined || observation.isWrite
    if (row === undefined)
      report(`${observation.label} of ${key} at ${position}: no such version`, observation)
    else if (hasValue && row.value !== observation.value) {
      report(
        `${observation.label} of ${key} at ${position} is ${observation.value}, not ${row.value}`,
        observation,
      )
    }
  }
  return violations
}
