/** Debian's python3-etcd3. */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { runProgram } from '../../support/child.ts'
import { ctl, custom, type Step } from '../steps.ts'

export const PYTHON_ETCD3 = '/usr/lib/python3/dist-packages/etcd3'

const python = (...login: readonly string[]): Step =>
  custom(`python3-etcd3 ${login.join(' ')}`, async ({ endpoint }) => {
    const args = [join(import.meta.dirname, 'python_etcd3.py'), ...endpoint.split(':'), ...login]
    const { code, stdout, stderr } = await runProgram('/usr/bin/python3', args, {
      timeoutMs: 60_000,
    })
    assert.equal(code, 0, stderr)
    return stdout
  })

/** The client can log in, but cannot manage users. */
export const PYTHON_CLIENT: readonly Step[] = [
  python(),
  ctl('user add python:secret'),
  ctl('role add python'),
  ctl('role grant-permission python readwrite py/ --prefix'),
  ctl('user grant-role python python'),
  ctl(['user', 'add', 'root:root password']),
  ctl('user grant-role root root'),
  ctl('auth enable'),
  python('python', 'secret'),
]
