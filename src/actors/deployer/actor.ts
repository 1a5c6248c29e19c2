/** Passes the steps of a deployment to the code that manages the node's threads, and replies with its reports. */

import { type ActorDefinition, type Caller, defineActor } from '../../runtime/index.ts'
import type { NodeActorDeps } from '../options.ts'
import { type DeployerProtocol, deployerActor, type NodeReport } from './protocol.ts'

const MAX_WAITING = 8
const BUSY = { error: 'too many deployments are in progress; try again', manifest: undefined }

export function defineDeployer(deps: NodeActorDeps): ActorDefinition<DeployerProtocol> {
  return defineActor({
    ...deployerActor,
    placement: 'main',
    keys: [''],
    create() {
      const callers = new Map<number, Caller<NodeReport, never>>()
      let lastToken = 0
      const begin = (caller: Caller<NodeReport, never>, start: (token: number) => void): void => {
        if (callers.size >= MAX_WAITING) {
          caller.replyNow(BUSY)
          return
        }
        callers.set(++lastToken, caller)
        start(lastToken)
      }
      return {
        handlers: {
          load: ({ hash }, caller) => begin(caller, (token) => deps.deploy?.(hash, token)),
          follow: (_, caller) => begin(caller, (token) => deps.deploy?.(undefined, token)),
          check: ({ hash, input }, caller) =>
            begin(caller, (token) => deps.deploy?.(hash, token, { input })),
          done({ token, report }) {
            callers.get(token)?.replyNow(report)
            callers.delete(token)
          },
        },
      }
    },
  })
}
