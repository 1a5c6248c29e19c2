// @covers iam-policy iam-tokens iam-audit iam-gate sim/iam sim/serving sim/clients src/client/iam test/reach

import { it } from 'node:test'
import { checkReach } from '../reach/check.ts'

it("the seeds set every field of IAM's API, and bring every call together with every event", () =>
  checkReach('iam'))
