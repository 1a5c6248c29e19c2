/** Runs the commands of each page that asks for it, and compares their output with the page's. */

// @covers README.md docs/guides src/durable/cli src/durable/cli/deploy

import { test } from 'node:test'
import { findOnPath, unlessInstalled } from '../support/etcd.ts'
import { readPages } from './examples.ts'
import { follow } from './follow.ts'

for (const page of readPages('{README,docs/guides/*}.md')) {
  if (page.nodes === undefined) continue
  const commands = page.examples.map((each) => (each.type === 'command' ? each.command : ''))
  const programs = ['script', ...(commands.join().match(/\b(etcdctl|curl)\b/g) ?? [])]
  const skip =
    [...new Set(programs)].map((name) => unlessInstalled(findOnPath(name))).find(Boolean) ?? false
  test(page.path, { skip }, () => follow(page))
}
