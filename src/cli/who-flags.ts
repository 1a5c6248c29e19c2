/** The endpoint and authentication flags of client commands. */

import { type Command, Option } from 'commander'
import type { CredentialFlags } from './credentials.ts'

export interface ConnectionFlags extends CredentialFlags {
  readonly endpoints: string
  readonly token?: string
}

export const withTokenFlag = (command: Command): Command =>
  command.addOption(
    new Option('--token <text>', 'access token or API key (overrides the saved login)').env(
      'PLASMA_TOKEN',
    ),
  )

export const parseEndpoints = ({ endpoints }: ConnectionFlags): readonly string[] =>
  endpoints.split(',').map((each) => each.trim())
