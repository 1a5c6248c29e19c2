/**
 * `plasma.v1.Deployments`. The node that gets a request coordinates it, and keeps nothing that a
 * crash could lose.
 */

import { z } from 'zod'
import {
  DeploymentsDefinition,
  type DeployRequest,
  type DeployResponse,
} from '../../../../generated/proto/plasma/v1/deploy.ts'
import type { AsyncFlareRouter } from '../../../api/flaredb/router/async-router.ts'
import { CODES } from '../../../api/iam/handler-support.ts'
import { LinkAwareCaller } from '../../../api/link-aware-caller.ts'
import type { MembershipDeps } from '../../../api/membership/deps.ts'
import { readRoster } from '../../../api/membership/roster-client.ts'
import { auditInfoOf } from '../../../api/records/audit-info.ts'
import { type NodeName, nodeName } from '../../../base/ids.ts'
import { failure, type Outcome, type Problem, success } from '../../../core/access/outcome.ts'
import { type Method, type StreamingCall, service } from '../../../rpc/grpc/service.ts'
import { Status } from '../../../rpc/grpc/status.ts'
import { deployerActor, type NodeReport, TRY_LATER } from '../../actors/deployer/protocol.ts'
import {
  addDeployment,
  CHUNK_BYTES,
  currentNumber,
  type Deployments,
  type KindManifest,
  MAX_BUNDLE_BYTES,
  MAX_FILE_LENGTH,
} from '../../core/deployments.ts'
import { checkDeployment } from './check.ts'
import { DEPLOY_ACTION } from './rules.ts'
import type { DeploymentStore } from './store.ts'

export interface DeployDeps {
  readonly store: DeploymentStore
  readonly membership: MembershipDeps
  /** Undefined if FlareDB is disabled. */
  readonly flare: AsyncFlareRouter | undefined
  /** Why this node takes no deployed code. */
  readonly refusal: string | undefined
}

const STEP_TIMEOUT_MS = 45_000
const NO_RESPONSE = {
  progress: undefined,
  deployment: undefined,
  isUnchanged: false,
  check: undefined,
  zod: '',
}
const ZOD = `${z.core.version.major}.${z.core.version.minor}`
const CHECKS = ['', 'quick', 'all', 'only', 'skip']

const statusOf = ({ reason, text }: Problem): Status =>
  new Status(CODES[reason], `deploy: ${reason}: ${text}`)

export function deployService(deps: DeployDeps): readonly Method[] {
  const { store, membership, refusal } = deps
  const refused = refusal && statusOf({ reason: 'denied', text: `${membership.node}: ${refusal}` })
  const serve = (call: DeployCall, isOnlyCheck: boolean) => {
    return {
      message(request: DeployRequest) {
        if (refused) return call.finish(refused)
        deploy(deps, isOnlyCheck ? { ...request, check: 'only' } : request, call).then(
          (outcome) => call.finish(outcome.ok ? undefined : statusOf(outcome.problem)),
          (error) => call.fail(error),
        )
      },
      drained() {},
      aborted() {},
    }
  }
  return service(DeploymentsDefinition, {
    async upload(request) {
      if (refused) return refused
      const { hash, bytes, index, chunk } = request
      const expected = Math.min(CHUNK_BYTES, bytes - index * CHUNK_BYTES)
      const isValid = /^[0-9a-f]{64}$/.test(hash) && expected > 0 && chunk.length === expected
      if (!isValid || bytes > MAX_BUNDLE_BYTES) {
        const text = `upload at most ${MAX_BUNDLE_BYTES} bytes, in chunks of ${CHUNK_BYTES}, with their SHA-256`
        return statusOf({ reason: 'invalid', text })
      }
      const stored = await store.upload(request)
      return stored.ok ? { isStored: stored.value } : statusOf(stored.problem)
    },

    deploy: (call) => serve(call, false),
    check: (call) => serve(call, true),

    async history() {
      const record = await store.read()
      return record.ok ? { deployments: record.value.history } : statusOf(record.problem)
    },
  })
}

type DeployCall = StreamingCall<DeployResponse>

async function deploy(deps: DeployDeps, request: DeployRequest, call: DeployCall) {
  if (!CHECKS.includes(request.check))
    return failure('invalid', 'check must be quick, all, only or skip')
  const [before, roster] = await Promise.all([deps.store.read(), readRoster(deps.membership)])
  if (!before.ok) return before
  if (!roster.ok) return failure('unavailable', roster.problem.message)
  const target = targetOf(before.value, request)
  if (!target.ok) return target
  if (call.isClosed) return failure('unavailable', 'nothing was changed')
  const joined = roster.value.members.filter(({ state }) => state !== 'added')
  const nodes = joined.map(({ name }) => nodeName(name))
  const isUnchanged =
    target.value.hash === before.value.history.at(-1)?.hash && !(await lacksDetails(deps))
  const next = {
    ...target.value,
    after: currentNumber(before.value),
    removeKinds: request.removeKinds,
  }
  const isOnlyCheck = request.check === 'only'
  const plan = { nodes, next, before: before.value, check: request.check }
  const record = isUnchanged && !isOnlyCheck ? before : await loadAndCommit(deps, plan, call)
  // Also after a failure, which discards what the nodes have loaded.
  const following = askAll(
    deps,
    nodes,
    { kind: 'follow' },
    record.ok && !isOnlyCheck ? call : undefined,
  )
  if (!record.ok) return record
  await following
  call.send({ ...NO_RESPONSE, deployment: record.value.history.at(-1), isUnchanged, zod: ZOD })
  return record
}

/**
 * A manifest that was stored before cluster version 23 has no details. Deploying the same code
 * again must add them.
 */
async function lacksDetails({ store }: DeployDeps): Promise<boolean> {
  const manifest = await store.manifest(0)
  return !manifest.ok || manifest.value?.kinds.some(({ details }) => !details) === true
}

function targetOf({ history, bundles }: Deployments, { hash, file, number }: DeployRequest) {
  if (hash !== '') {
    return bundles.some((each) => each.hash === hash)
      ? success({ hash, file: file.slice(-MAX_FILE_LENGTH) })
      : failure('not-found', 'this bundle is not stored; upload it first')
  }
  const earlier = number === 0 ? history.at(-2) : history.find((each) => each.number === number)
  if (earlier !== undefined) return success({ hash: earlier.hash, file: earlier.file })
  const name = number === 0 ? 'earlier deployment' : `deployment ${number}`
  return failure('not-found', `the history has no ${name}; see "plasma deploy history"`)
}

interface Plan {
  readonly nodes: readonly NodeName[]
  readonly before: Deployments
  readonly next: Parameters<DeploymentStore['commit']>[0]
  readonly check: string
}

/** After the check `only`, the result is the record that a commit would have written. */
async function loadAndCommit(
  deps: DeployDeps,
  { nodes, before, next, check }: Plan,
  call: DeployCall,
): Promise<Outcome<Deployments>> {
  const reports = await askAll(deps, nodes, { kind: 'load', hash: next.hash }, call)
  const errors = [...reports].flatMap(([node, { error }]) => (error ? `${node}: ${error}` : []))
  if (errors.length > 0) {
    const reason = errors.every((error) => error.endsWith(TRY_LATER)) ? 'unavailable' : 'invalid'
    return failure(reason, `nothing was changed\n${errors.join('\n')}`)
  }
  const manifests = [...reports.values()].map(
    ({ manifest }) => manifest && withoutAdditions(manifest),
  )
  const [manifest, ...others] = new Set(manifests)
  if (manifest === undefined || call.isClosed) return failure('unavailable', 'nothing was changed')
  if (others.length > 0) {
    return failure(
      'invalid',
      'the nodes have loaded different kinds of actors from the same code; make sure that the definitions do not depend on the environment of a node',
    )
  }
  const kinds: KindManifest[] = JSON.parse(manifest)
  // The rules of the record need no data, and explain more than their symptoms would.
  const planned = addDeployment(before, { ...next, kinds, author: '', atMs: 0 })
  if (!planned.ok) return planned
  if (check !== 'skip') {
    const current = await deps.store.manifest(0)
    if (!current.ok) return current
    const checked = await checkDeployment(
      { ...deps.membership, flare: deps.flare },
      {
        hash: next.hash,
        kinds,
        current: current.value?.kinds ?? [],
        nodes: [...reports.keys()].sort(),
        isQuick: check !== 'all' && check !== 'only',
        isCancelled: () => call.isClosed,
        onProgress: (report) => call.send({ ...NO_RESPONSE, check: report }),
      },
    )
    if (!checked.ok) return checked
  }
  if (check === 'only') return planned
  if (call.isClosed) return failure('unavailable', 'nothing was changed')
  return deps.store.commit(next, manifest, auditInfoOf(DEPLOY_ACTION, `code/${next.hash}`, call))
}

/**
 * Removes two fields that a node of Plasma 0.5.0 adds to each kind, and that nothing reads. Later
 * releases do not add them, so the manifests of a mixed cluster would otherwise differ. Remove this
 * function when `VERSIONS.min` is 25.
 */
function withoutAdditions(manifest: string): string {
  const kinds: Record<string, unknown>[] = JSON.parse(manifest)
  return JSON.stringify(kinds.map(({ addition: _, latestAddition: __, ...kind }) => kind))
}

/** Returns the reports of the nodes that are up, and sends each to `call` as it arrives. */
export async function askAll(
  { membership: { external } }: Pick<DeployDeps, 'membership'>,
  nodes: readonly NodeName[],
  step:
    | { readonly kind: 'load'; readonly hash: string }
    | { readonly kind: 'follow' | 'read-pauses' },
  call: DeployCall | undefined,
  timeoutMs = STEP_TIMEOUT_MS,
): Promise<Map<NodeName, NodeReport>> {
  const reports = new Map<NodeName, NodeReport>()
  const caller = new LinkAwareCaller(external)
  const ask = async (node: NodeName): Promise<void> => {
    const result = await caller.askAsync(deployerActor.ref(node, ''), step, timeoutMs)
    if (result.ok) reports.set(node, result.value)
    else if (external.isConnected(node)) {
      reports.set(node, { error: `no reply (${result.reason})${TRY_LATER}`, manifest: undefined })
    }
    const error = reports.get(node)?.error ?? ''
    const done = step.kind === 'load' ? 'loaded' : 'running'
    const state = error ? 'failed' : reports.has(node) ? done : 'down'
    call?.send({ ...NO_RESPONSE, progress: { node, state, error } })
  }
  await Promise.all(nodes.map(ask))
  return reports
}
