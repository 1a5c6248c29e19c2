/** `plasma iam`: registers the IAM commands, and implements the authorization queries. */

import type { Command } from 'commander'
import colors from 'picocolors'
import { parsePrincipal } from '../../config/policy-file.ts'
import type { Considered } from '../../core/iam/explain.ts'
import type { WhoCan } from '../../core/iam/reverse.ts'
import type { PrincipalRef, Scope } from '../../core/iam/types.ts'
import { Output } from '../flare/output.ts'
import { type Answers, answersOfCluster, answersOfFile } from './answers.ts'
import { addApplyCommand } from './apply.ts'
import { addAuditCommands } from './audit.ts'
import { addBindCommand } from './bind.ts'
import { addBootstrapCommand } from './bootstrap.ts'
import { asSomebody, withClusterFlags } from './cluster.ts'
import { addIssuerCommands } from './issuers.ts'
import { addKeyCommands } from './keys.ts'
import { addLoginCommands } from './login.ts'
import { contextOf, type QuestionFlags, resourceOf, withQuestionFlags } from './question.ts'
import { addRecordCommands } from './records.ts'
import { addRecoverCommand } from './recover.ts'
import { addSimulateCommand } from './simulate.ts'

/** The exit code for a denied request. See docs/cli.md. */
const NOT_ALLOWED = 7

export function addIamCommands(iam: Command): void {
  addAuditCommands(iam)
  addLoginCommands(iam)
  addKeyCommands(iam)
  addBootstrapCommand(iam)
  addRecordCommands(iam)
  addBindCommand(iam)
  addIssuerCommands(iam)
  addSimulateCommand(iam)
  addApplyCommand(iam)
  addRecoverCommand(iam)
  add(iam, 'can', 'Check whether a principal may perform an action (exit code 7 if denied)')
    .arguments('<principal> <action> <resource>')
    .action(answered(can))
  add(iam, 'explain', 'Show the rules behind a decision, and what would change it')
    .arguments('<principal> <action> <resource>')
    .action(answered(why))
  add(iam, 'who-can', 'List the principals that may perform an action on a resource')
    .arguments('<action> <resource>')
    .action(answered(who))
  add(iam, 'what-can', 'List the permissions of a principal that apply to a resource')
    .arguments('<principal> <resource>')
    .action(answered(what))
}

const add = (iam: Command, name: string, description: string): Command =>
  withClusterFlags(withQuestionFlags(iam.command(name).description(description)))

type Ask = (answers: Answers, flags: QuestionFlags, ...question: string[]) => Promise<void>

const answered =
  (ask: Ask) =>
  async (...given: unknown[]): Promise<void> => {
    const flags = (given.at(-1) as Command).opts<QuestionFlags>()
    const question = given.slice(0, -2) as string[]
    if (flags.policy !== undefined) await ask(answersOfFile(flags.policy), flags, ...question)
    else {
      const run = asSomebody(({ client }) => ask(answersOfCluster(client.iam), flags, ...question))
      await run(...given)
    }
  }

async function can(answers: Answers, flags: QuestionFlags, ...question: string[]): Promise<void> {
  const decision = await answers.decide(askedOf(flags, question))
  const { allowed, reason, rule, role } = decision
  const by = rule === undefined ? '' : ` by ${rule}${role === undefined ? '' : ` (${role})`}`
  const word = allowed ? colors.green('allowed') : colors.red('denied')
  if (flags.json === true) new Output(true, false).line(decision)
  else console.log(`${word}${allowed ? by : `: ${reason}${by}`}`)
  if (!allowed) process.exitCode = NOT_ALLOWED
}

const COLUMNS = [
  ['rule', 'left'],
  ['kind', 'left'],
  ['scope', 'left'],
  ['principal', 'left'],
  ['role', 'left'],
  ['result', 'left'],
] as const

async function why(answers: Answers, flags: QuestionFlags, ...question: string[]): Promise<void> {
  const told = await answers.explain(askedOf(flags, question))
  const out = new Output(flags.json === true, false)
  out.show(
    told,
    COLUMNS,
    told.considered.map((each) => rowOf(each, told.decision.rule)),
  )
  const { allowed, reason } = told.decision
  out.say(`${allowed ? colors.green('allowed') : colors.red(`denied: ${reason}`)}`)
  for (const change of told.changes) out.say(`- ${change}`)
  if (!allowed) process.exitCode = NOT_ALLOWED
}

function rowOf(each: Considered, decided: string | undefined): readonly string[] {
  const { rule, kind, scope, principal, role, verdict, missing } = each
  const note = missing.length > 0 ? `${verdict}, unknown: ${missing.join(', ')}` : verdict
  return [
    rule === decided ? colors.bold(rule) : rule,
    kind,
    placeOf(scope),
    principal === undefined ? '' : nameOf(principal),
    role ?? '',
    note,
  ]
}

async function who(
  answers: Answers,
  flags: QuestionFlags,
  action = '',
  resource = '',
): Promise<void> {
  const question = { action, resource: resourceOf(resource, flags), context: contextOf(flags) }
  const out = new Output(flags.json === true, false)
  for (let after: string | undefined = ''; after !== undefined; ) {
    const page: WhoCan = await answers.whoCan(question, after)
    for (const principal of page.principals) {
      if (out.json) out.line(principal)
      else console.log(nameOf(principal))
    }
    after = page.next
  }
}

async function what(
  answers: Answers,
  flags: QuestionFlags,
  principal = '',
  resource = '',
): Promise<void> {
  const { nowMs } = contextOf(flags)
  const at = resourceOf(resource, flags)
  const told = await answers.whatCan(parsePrincipal(principal), at, nowMs)
  const columns = [
    ['effect', 'left'],
    ['actions', 'left'],
    ['resources', 'left'],
    ['scope', 'left'],
    ['binding', 'left'],
  ] as const
  const rows = told.held.map(({ effect, permission, scope, binding, condition }) => [
    effect === 'deny' ? colors.red(effect) : effect,
    permission.actions.join(' '),
    permission.resources.join(' '),
    placeOf(scope),
    condition === undefined && permission.condition === undefined
      ? binding
      : `${binding} (conditional)`,
  ])
  const out = new Output(flags.json === true, false)
  out.show(told, columns, rows)
  if (told.guardrails.length > 0) out.say(`within guardrails ${told.guardrails.join(', ')}`)
}

const askedOf = (
  flags: QuestionFlags,
  [principal = '', action = '', resource = '']: readonly string[],
) => ({
  principal: parsePrincipal(principal),
  action,
  resource: resourceOf(resource, flags),
  context: contextOf(flags),
})

const nameOf = ({ kind, id }: PrincipalRef): string => `${kind}/${id}`

function placeOf({ org, project, resource }: Scope): string {
  const parts = [org, project, resource && `${resource.kind}/${resource.id}`]
  const named = parts.filter((part) => part !== undefined)
  return named.length === 0 ? 'system' : named.join('/')
}
