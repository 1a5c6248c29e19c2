/**
 * Collects the site's pages in `pages`, from which VitePress builds the site.
 *
 * The pages are the repository's own Markdown files, starting at the README and following the
 * links. A linked source file or folder gets a page that shows it, so that the site needs no
 * repository beside it. A dead link fails the build.
 */

import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname, extname, join, relative } from 'node:path'
import { headingsOf, replaceLinks } from '../test/support/markdown.ts'
import { writeApiReference } from './api.ts'

const ROOT = join(import.meta.dirname, '..')
const PAGES = join(import.meta.dirname, 'pages')
const API_PAGE = 'docs/reference/api.md'
const IMAGE = /\.(png|svg)$/

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')

/** Returns where the site has a file or folder of the repository. */
function pageOf(path: string): string {
  if (IMAGE.test(path)) return path
  if (path.endsWith('.md')) return path.replace(/README\.md$/, 'index.md')
  return `source/${path.replaceAll(/[.@]/g, '-')}.md`
}

function markdownOf(path: string): string {
  if (path.endsWith('.md')) return read(path)
  const head = `---\nsearch: false\n---\n\n# ${path}\n\n`
  if (statSync(join(ROOT, path)).isFile()) {
    const language = /^\.(tsx?|js|json|yaml|py|html|css)$/.exec(extname(path))?.[1] ?? 'text'
    return `${head}\`\`\`\`${language}\n${read(path)}\n\`\`\`\`\n`
  }
  // An example that was run has left its nodes' data, with their keys, beside its configs.
  const names = readdirSync(join(ROOT, path)).filter((name) => !/^(data$|\.)|\.log$/.test(name))
  const link = (name: string) => `- [\`${name}\`](${relative(dirname(path), join(path, name))})`
  return head + names.map(link).join('\n')
}

function leadsSomewhere(path: string, anchor: string | undefined): boolean {
  if (!existsSync(join(ROOT, path))) return false
  return anchor === undefined || headingsOf(read(path)).some((each) => each.anchor === anchor)
}

/** Returns the dead links. */
function collectPages(): string[] {
  const dead: string[] = []
  const paths = new Set(['README.md'])
  // The loop also visits the paths that it adds.
  for (const path of paths) {
    const file = join(PAGES, pageOf(path))
    mkdirSync(dirname(file), { recursive: true })
    if (IMAGE.test(path)) {
      cpSync(join(ROOT, path), file)
      continue
    }
    const text = replaceLinks(path, markdownOf(path), (target, anchor) => {
      const fragment = anchor === undefined ? '' : `#${anchor}`
      if (leadsSomewhere(target, anchor)) paths.add(target)
      else dead.push(`${path}: ${target}${fragment}`)
      return `./${relative(dirname(pageOf(path)), pageOf(target))}${fragment}`
    })
    writeFileSync(file, path === API_PAGE ? linkToApi(text) : text)
  }
  return dead
}

/**
 * The generated pages exist only on the site, so the repository's table of exports cannot link to
 * them itself.
 */
const linkToApi = (text: string): string =>
  text.replace(/^\| (`plasma-cluster\/(\w+)`)/gm, '| [$1](/api/$2/index.md)')

rmSync(PAGES, { recursive: true, force: true })
const dead = collectPages()
if (dead.length > 0) {
  console.error(`These links lead nowhere:\n${dead.join('\n')}`)
  process.exit(1)
}
cpSync(join(ROOT, 'src/api/admin/console/icon.svg'), join(PAGES, 'public/icon.svg'))
await writeApiReference(join(PAGES, 'api'))
