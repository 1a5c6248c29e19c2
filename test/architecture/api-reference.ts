/**
 * `npm run api`: generates docs/reference/api from the declaration files that the package ships.
 * `--check` fails if the pages are out of date.
 *
 * TypeDoc needs a compiler API that TypeScript 7 does not have. The compiler's output is regular
 * enough to split without a parser: only top-level statements begin in the first column,
 * and comments on the members of a union.
 */

import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import manifest from '../../package.json' with { type: 'json' }
import { OMITTED, OUTLINE, simplify } from './api-actors.ts'

const ROOT = join(import.meta.dirname, '../..')
/** The documented exports, each with the page that explains it. The first that exports a declaration shows it. */
const PAGES = {
  actors: 'actors.md',
  workflows: '../guides/workflows.md',
  client: 'actors.md',
  worker: '../guides/workers.md',
  browser: '../guides/realtime.md',
  sim: 'simulator.md',
  cli: 'cli.md',
} as const

type PageName = keyof typeof PAGES

interface Declaration {
  readonly name: string
  readonly comment: string
  readonly code: string
  readonly file?: string
}

type Homes = ReadonlyMap<Declaration, PageName>

/** A name in another module, or `*` for that whole module. */
interface Reference {
  readonly from: string
  readonly name: string
}

interface Module {
  readonly declarations: Map<string, Declaration>
  readonly references: Map<string, Reference>
  readonly exported: string[]
}

const STATEMENT =
  /^(?:\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\n)?(\w.*(?:\n[ }\])>].*|\n\/\*\*.*(?:\n \*.*)*(?=\n \|))*)/gm
const DECLARATION =
  /^(export )?(?:declare )?(?:abstract )?(?:function|const|class|interface|type) (\w+)/
const REFERENCES = /^(import|export) (?:type )?(?:\{(.*)\}|\* as (\w+)) from ['"](.+)['"]/

function parse(file: string): Module {
  const module: Module = { declarations: new Map(), references: new Map(), exported: [] }
  for (const [, doc = '', code = ''] of readFileSync(file, 'utf8').matchAll(STATEMENT)) {
    const [, isExported, name] = DECLARATION.exec(code) ?? []
    const [, keyword, list, namespace, specifier = ''] = REFERENCES.exec(code) ?? []
    if (name !== undefined) {
      // Overloads are separate statements.
      const earlier = module.declarations.get(name)
      const comment = earlier?.comment || doc.replace(/^ \* ?/gm, '').trim()
      const both = [earlier?.code ?? [], tidy(code)].flat().join('\n')
      module.declarations.set(name, { name, comment, code: both, file })
      if (isExported && earlier === undefined) module.exported.push(name)
    } else if (keyword !== undefined) {
      const from = specifier.startsWith('.')
        ? join(dirname(file), specifier.replace(/\.[jt]s$/, '.d.ts'))
        : specifier
      for (const item of list?.split(',') ?? [`* as ${namespace}`]) {
        const [name = '', alias = name] = item.trim().replace('type ', '').split(' as ')
        if (name === '') continue
        module.references.set(alias, { from, name })
        if (keyword === 'export') module.exported.push(alias)
      }
    } else if (code.startsWith('export *')) {
      const from = join(dirname(file), code.replace(/^.*['"](.+)\.[jt]s['"].*$/s, '$1.d.ts'))
      for (const name of moduleOf(from).exported) {
        module.references.set(name, { from, name })
        module.exported.push(name)
      }
    }
  }
  return module
}

const tidy = (code: string): string =>
  code
    .replace(/^(export )?(declare )?/, '')
    .replace(/^ +#private;\n/gm, '')
    .replace(/import\(['"][^'"]+['"]\)\./g, '')
    .replace(/^ +/gm, (indent) => indent.slice(Math.floor(indent.length / 4) * 2))
    .replace(/(?<!^ *\*.*);$/gm, '')

const modules = new Map<string, Module>()

function moduleOf(file: string): Module {
  if (!modules.has(file)) modules.set(file, parse(file))
  return modules.get(file) as Module
}

/** Follows imports and re-exports. A namespace yields all its members. */
function resolve(file: string, name: string): Declaration[] {
  const { declarations, references } = moduleOf(file)
  const own = declarations.get(name)
  const reference = references.get(name)
  if (own !== undefined || reference === undefined) return own ? [own] : []
  const { from } = reference
  if (!from.endsWith('.d.ts')) {
    return [
      { name, comment: `From the package ${from}.`, code: `export { ${name} } from '${from}'` },
    ]
  }
  if (reference.name !== '*') return resolve(from, reference.name)
  return exportsOf(from).map((member) => ({ ...member, name: `${name}.${member.name}` }))
}

const exportsOf = (file: string): Declaration[] =>
  moduleOf(file).exported.flatMap((name) => resolve(file, name))

/** The package's own types that these declarations name. */
function typesUsedBy(declarations: readonly Declaration[]): Declaration[] {
  const used = declarations.flatMap(({ code, file }) => {
    const names = code.replace(/\/\*\*[\s\S]*?\*\//g, '').match(/\b[A-Z]\w+/g) ?? []
    return file === undefined ? [] : names.flatMap((name) => resolve(file, name))
  })
  return [...new Set(used)].filter((type) => type.file && !declarations.includes(type))
}

function section(title: string, declarations: readonly Declaration[], intro = ''): string[] {
  if (declarations.length === 0) return []
  const entries = declarations.flatMap(({ name, comment, code }) => [
    `### ${name}`,
    comment,
    `\`\`\`ts\n${code}\n\`\`\``,
  ])
  return [`## ${title}`, intro, ...entries]
}

/** The one page that shows each declaration: the first that exports it, or else the first that uses it. */
function homesOf(exported: ReadonlyMap<PageName, readonly Declaration[]>): Homes {
  const homes = new Map<Declaration, PageName>()
  const outlined = Object.values(OUTLINE).flat()
  for (const select of [(own: readonly Declaration[]) => own, typesUsedBy]) {
    for (const [page, own] of exported) {
      const shown = select(own).filter(({ name }) => page !== 'actors' || outlined.includes(name))
      for (const declaration of shown) homes.set(declaration, homes.get(declaration) ?? page)
    }
  }
  return homes
}

function byAlphabet(page: PageName, exported: readonly Declaration[], homes: Homes): string[] {
  const byName = (a: Declaration, b: Declaration): number => a.name.localeCompare(b.name, 'en')
  const isHere = (declaration: Declaration): boolean => homes.get(declaration) === page
  const own = exported.filter(isHere).sort(byName)
  const types = own.filter(({ code }) => /^(interface|type) /.test(code))
  const values = own.filter((declaration) => !types.includes(declaration))
  const related = typesUsedBy(exported).sort(byName)
  const links = (intro: string, declarations: readonly Declaration[]): string => {
    const others = declarations.filter((declaration) => !isHere(declaration))
    const link = (to: Declaration) => `[${to.name}](${homes.get(to)}.md#${to.name.toLowerCase()})`
    return others.length === 0 ? '' : `${intro}: ${others.map(link).join(', ')}.`
  }
  return [
    links('Also exported', exported),
    links('Related types on other pages', related),
    ...section('Values', values),
    ...section('Types', types),
    ...section(
      'Related types',
      related.filter(isHere),
      'These appear above, but are not exported.',
    ),
  ]
}

function byTopic(exported: readonly Declaration[]): string[] {
  const placed = [...Object.values(OUTLINE).flat(), ...OMITTED]
  for (const { name } of exported) {
    if (placed.includes(name)) continue
    throw new Error(`api-actors.ts: add the export ${name} to OUTLINE or OMITTED`)
  }
  const known = [...exported, ...typesUsedBy(exported)]
  function entry(name: string): Declaration {
    const found = known.find((declaration) => declaration.name === name)
    if (found === undefined) throw new Error(`api-actors.ts: remove ${name} from OUTLINE`)
    return { ...found, code: simplify(asFunction(found, known)) }
  }
  return [
    'The signatures are simplified. TypeScript infers types such as `State` and `Input` from your schemas.',
    ...Object.entries(OUTLINE).flatMap(([title, names]) => section(title, names.map(entry))),
  ]
}

/** Spells out a constant whose type is the alias of a generic function. */
function asFunction({ name, code }: Declaration, known: readonly Declaration[]): string {
  const [, type] = /^const \w+: (\w+)/.exec(code) ?? []
  const alias = known.find((declaration) => declaration.name === type)
  return alias?.code.replace(/^.*? = (<.*) => /, `function ${name}$1: `) ?? code
}

function page(name: PageName, exported: readonly Declaration[], homes: Homes): string {
  const blocks = [
    `# plasma-cluster/${name}`,
    `Generated from the type declarations by \`npm run api\`. For an explanation, see [${basename(PAGES[name])}](../${PAGES[name]}).`,
    ...(name === 'actors' ? byTopic(exported) : byAlphabet(name, exported, homes)),
  ]
  return `${withoutNoise(blocks.filter((block) => block !== '').join('\n\n'))}\n`
}

/** Nearly every member is `readonly`, and every optional one may be `undefined`. */
const withoutNoise = (text: string): string =>
  text.replace(/^( +)readonly /gm, '$1').replace(/^( +\w+\?: .*) \| undefined$/gm, '$1')

const directory = mkdtempSync(join(tmpdir(), 'plasma-api-'))
try {
  const args = ['-p', 'tsconfig.build.json', '--noCheck', '--outDir', directory]
  execFileSync(join(ROOT, 'node_modules/.bin/tsc'), args, { cwd: ROOT, stdio: 'inherit' })
  const entryOf = (name: PageName) =>
    manifest.exports[`./${name}`].types.replace('./dist', directory)
  const names = Object.keys(PAGES) as PageName[]
  const exported = new Map(names.map((name) => [name, exportsOf(entryOf(name))]))
  const homes = homesOf(exported)
  for (const [name, own] of exported) {
    const path = `docs/reference/api/${name}.md`
    const [file, text] = [join(ROOT, path), page(name, own, homes)]
    if (!process.argv.includes('--check')) writeFileSync(file, text)
    else if (!existsSync(file) || readFileSync(file, 'utf8') !== text) {
      console.error(`${path} is stale: run \`npm run api\``)
      process.exitCode = 1
    }
  }
} finally {
  rmSync(directory, { recursive: true })
}
