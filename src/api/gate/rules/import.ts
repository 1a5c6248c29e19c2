/** The authorization rule of imports, which write any key and set the store's revision. */

import { ImportDefinition } from '../../../rpc/proto/plasma/v1/import.ts'
import { onSystem, rulesFor } from './rule.ts'

export const IMPORT_RULES = rulesFor(ImportDefinition, { step: onSystem('cluster:import:write') })
