import { fuzzRpcs } from './rpcs.ts'

fuzzRpcs('iam')
