/** Fuzzes every RPC with `access: open`. */

import { fuzzRpcs } from './rpcs.ts'

fuzzRpcs('open')
