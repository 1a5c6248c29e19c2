/** Shared by the commands: keys, reading a VM, and errors in the user's terms. */

import {
  type ClusterFlags,
  CommandError,
  checkName,
  EXIT,
  type Session,
  withSession,
} from 'plasma-cluster/cli'
import { ActorError, type PlasmaClient } from 'plasma-cluster/client'
import { NO_SUCH_VM, vm } from '../actors/vm.ts'
import { statusOf, type VmStatus } from '../status.ts'

const NOT_LOADED =
  "the cluster does not run PlasmaVMC; add plasma-cluster/apps/vmc to actors in each node's config, and restart the nodes"

/** Like `withSession`. The first argument names the subject of an error. */
export const withVmSession = <Flags extends ClusterFlags>(
  run: (session: Session<Flags>, ...args: string[]) => Promise<void>,
) =>
  withSession<Flags>(async (session, _flags, ...args) => {
    // Otherwise a read would only find nothing.
    const kinds = await session.client.actors.kinds()
    if (!kinds.some(({ kind }) => kind === vm.kind)) throw new CommandError(NOT_LOADED)
    try {
      await run(session, ...args)
    } catch (error) {
      if (!(error instanceof ActorError && error.code === 'threw')) throw error
      if (error.thrown?.code === 'not-found') throw noSuchVm(args[0] as string)
      throw new CommandError(`${args[0]}: ${error.message}`)
    }
  })

export const checkKey = (key: string): string => checkName(key, 'ORG/PROJECT/NAME')

export const readStatus = async (
  client: PlasmaClient,
  key: string,
): Promise<VmStatus | undefined> => statusOf((await client.actors.inspect(vm, key))?.state)

export const noSuchVm = (key: string): CommandError =>
  new CommandError(`${key}: ${NO_SUCH_VM}`, EXIT.notFound)
