import { fuzzRpcs } from './rpcs.ts'

fuzzRpcs('open')
