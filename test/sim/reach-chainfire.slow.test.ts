// @covers chainfire sim/chainfire sim/etcd-auth sim/serving sim/clients src/client/chainfire test/reach

import { it } from 'node:test'
import { checkReach } from '../reach/check.ts'

it("the seeds set every field of Chainfire's API, and bring every call together with every event", () =>
  checkReach('chainfire'))
