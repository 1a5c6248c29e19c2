/**
 * Checks every `plasma` command in the pages against the program's own definitions, including those
 * that no test runs: its subcommands and options must exist. Values are not checked, because the
 * pages use placeholders.
 */

// @covers *.md docs src/cli src/durable/cli tools.ts
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Command, Option } from 'commander'
import { USAGE as BENCH_USAGE } from '../../bench/options.ts'
import { services } from '../../services.ts'
import { defineProgram } from '../../src/cli/program.ts'
import { TOOLS } from '../../tools.ts'

const ROOT = join(import.meta.dirname, '../..')
const program = await defineProgram(services, TOOLS, () => true)

/** Matches what follows the program's name, where a shell would take that name for a command. */
const INVOCATION =
  /(?:^\s*(?:\$ )?|\$\(|[;|&'] ?|\b(?:do|npx|sudo) |-- |\b[A-Z_]+=\S+ |(?:\/opt\/plasma-\S+|bin)\/)(plasma(?:\.js)?|flaredb) (?=([^\n]*))/gm

/** Returns the words of each command in a page's shell blocks and inline code. */
function commandsIn(page: string): string[][] {
  const fenced = /^ *```(\w*)\n(.*?)^ *```$/gms
  const blocks = [...page.matchAll(fenced)].flatMap(([, language, block = '']) => {
    const lines = block.replaceAll('\\\n', '').split('\n')
    if (language === 'console') return lines.filter((line) => line.startsWith('$ '))
    return language === 'sh' ? lines : []
  })
  const spans = Array.from(page.replace(fenced, '').matchAll(/`([^`]+)`/g), ([, span = '']) =>
    span.replaceAll(/\s+/g, ' '),
  )
  return [...blocks, ...spans].flatMap((text) =>
    Array.from(text.matchAll(INVOCATION), ([, name, rest = '']) => [
      ...(name === 'flaredb' ? ['flare'] : []),
      ...wordsOf(rest),
    ]),
  )
}

/** Splits the arguments of a command, up to the first operator of the shell. */
function wordsOf(text: string): string[] {
  const unquoted = text.replaceAll(/'[^']*'|"[^"]*"|\$\([^)]*\)/g, 'VALUE')
  return (
    unquoted
      .split(/[;|&<>)']| #/)[0]
      ?.split(/\s+/)
      .filter(Boolean) ?? []
  )
}

function optionOf(command: Command | null, flag: string): Option | undefined {
  const isIt = ({ long, short }: Option) => flag === long || flag === short
  return command ? (command.options.find(isIt) ?? optionOf(command.parent, flag)) : undefined
}

/** Returns what is wrong with a command, if anything. */
function mistakeIn(words: readonly string[]): string | undefined {
  let command = program
  let hasArguments = false
  for (const rest = [...words]; rest.length > 0; ) {
    const word = rest.shift() as string
    // A placeholder or an ellipsis may stand for a subcommand, whose options are then unknown.
    if (word === '--' || (command.commands.length > 0 && !hasArguments && /^[A-Z….]/.test(word)))
      break
    if (/^--?[a-z]/.test(word)) {
      const [flag = '', value] = word.split('=')
      const option = optionOf(command, flag)
      const isOfBench = command.name() === 'bench' && BENCH_USAGE.includes(`${flag} `)
      if (option === undefined && flag !== '--help' && !isOfBench) return `there is no ${flag}`
      if (option?.required && value === undefined) rest.shift()
      continue
    }
    const child = command.commands.find((each) => [each.name(), ...each.aliases()].includes(word))
    if (child !== undefined && !hasArguments) command = child
    else if (command.registeredArguments.length > 0) hasArguments = true
    else return `${command.name()} has no subcommand or argument ${word}`
  }
  return undefined
}

test('a wrong subcommand or option is found wherever a page has it', () => {
  const page = [
    'Run `plasma flare\nregions`, or `flaredb get a --rare`, but not `plasma status --json`.',
    '```sh',
    'KEY=$(plasma iam bootstrap ada \\',
    '  --tokn a) && /opt/plasma-1/plasma rest',
    '```',
  ].join('\n')
  assert.deepEqual(
    commandsIn(page).flatMap((words) => mistakeIn(words) ?? []),
    [
      'there is no --tokn',
      'plasma has no subcommand or argument rest',
      'flare has no subcommand or argument regions',
      'there is no --rare',
    ],
  )
})

test('every command in the pages exists, with its options', () => {
  const pages = globSync('**/*.md', { cwd: ROOT, exclude: ['node_modules', 'dist', 'site'] })
  const commands = pages.flatMap((path) => {
    const text = readFileSync(join(ROOT, path), 'utf8')
    // The sections of earlier releases name commands that have since been removed.
    const current = path === 'CHANGELOG.md' ? text.split(/^## /m, 2).join('') : text
    return commandsIn(current).map((words) => ({ path, words }))
  })
  assert.ok(commands.length > 500, `only ${commands.length} commands were found`)
  const mistakes = commands.flatMap(({ path, words }) => {
    const mistake = mistakeIn(words)
    return mistake ? `${path}: plasma ${words.join(' ')}: ${mistake}` : []
  })
  assert.deepEqual(mistakes, [])
})
