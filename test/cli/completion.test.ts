/** Runs the scripts from `plasma completion` in the real shells. */

// @covers src/cli/{completion,program}.ts

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { runProgram } from '../support/child.ts'
import { unlessInstalled } from '../support/etcd.ts'
import { PLASMA } from '../support/program.ts'

/** The arguments that make each shell print the completions of a command line. */
const SHELLS = {
  bash: [
    '-c',
    `source "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _plasma; printf '%s\\n' "\${COMPREPLY[@]}"`,
  ],
  // zsh's completion system needs a terminal, so its built-ins are stubbed.
  zsh: [
    '-fc',
    `compdef() {}; _files() {}; compadd() { print -l -- "\${(@M)found:#$PREFIX*}" }
    source "$0"; words=("$@"); CURRENT=$#; PREFIX="$words[-1]"; _plasma`,
  ],
  fish: ['--no-config', '-c', 'source $argv[1]; complete -C "$argv[2..]"'],
} as const

for (const [shell, shellArgs] of Object.entries(SHELLS)) {
  describe(`completion in ${shell}`, { skip: unlessInstalled(`/usr/bin/${shell}`) }, () => {
    let directory: string
    let script: string
    before(async () => {
      directory = mkdtempSync(join(tmpdir(), 'plasma-completion-'))
      script = join(directory, `plasma.${shell}`)
      const { stdout, stderr } = await runProgram(process.execPath, [PLASMA, 'completion', shell])
      assert.equal(stderr, '')
      writeFileSync(script, stdout)
    })
    after(() => rmSync(directory, { recursive: true }))

    async function completionsFor(...words: readonly string[]): Promise<readonly string[]> {
      const { stdout, stderr } = await runProgram(shell, [...shellArgs, script, ...words], {
        cwd: directory,
      })
      assert.equal(stderr, '')
      return stdout.split('\n').filter((word) => word !== '')
    }

    it('completes commands and subcommands, also after options', async () => {
      assert.deepEqual(await completionsFor('plasma', 'sm'), ['smoke'])
      assert.deepEqual(await completionsFor('plasma', 'sim', 'sh'), ['shrink'])
      assert.deepEqual(await completionsFor('plasma', 'iam', 'who'), ['whoami', 'who-can'])
      assert.deepEqual(await completionsFor('plasma', 'iam', 'group', 'a'), ['add'])
      assert.ok((await completionsFor('plasma', 'iam', '')).includes('explain'))
      assert.deepEqual(await completionsFor('flaredb', '-n', 'orders', 'ns', 'cr'), ['create'])
    })

    it('completes options and their choices', async () => {
      assert.deepEqual(await completionsFor('plasma', 'iam', 'bind', 'user/ada', '--un'), [
        '--until',
      ])
      assert.deepEqual(await completionsFor('plasma', 'init', '--access', ''), ['iam', 'open'])
      const files = await completionsFor('plasma', 'iam', 'org', 'show', '')
      assert.deepEqual(
        files,
        shell === 'fish' ? [`plasma.${shell}`] : [],
        'file completion is left to the shell',
      )
    })
  })
}
