// @covers flaredb sim/flaredb sim/serving sim/clients src/client/flaredb test/reach

import { it } from 'node:test'
import { checkReach } from '../reach/check.ts'

it("the seeds set every field of FlareDB's API, and bring every call together with every event", () =>
  checkReach('flaredb'))
