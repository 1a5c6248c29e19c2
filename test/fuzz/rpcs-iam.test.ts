/** Fuzzes every RPC with `access: iam`. */

import { fuzzRpcs } from './rpcs.ts'

fuzzRpcs('iam')
