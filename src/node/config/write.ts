/** Produces the text of a config file. */

import { Document, visit } from 'yaml'
import { mergeSources } from './sources.ts'

/** YAML for `values` after the `key=value` overrides in `sets`. Throws `ConfigError` for an unknown key. */
export function formatConfig(comment: string, values: object, sets: readonly string[]): string {
  const text = toYaml(values, comment)
  return toYaml(mergeSources({ file: 'config', text, environment: {}, sets }).values, comment)
}

function toYaml(values: unknown, comment: string): string {
  const document = new Document(values, { aliasDuplicateObjects: false })
  document.commentBefore = ` ${comment}`
  visit(document, {
    Seq(_, list) {
      list.flow = true
    },
    Scalar(_, scalar) {
      // The loader would expand a variable. A default value is the only way to write a literal `$`.
      if (typeof scalar.value === 'string')
        scalar.value = scalar.value.replaceAll('$', () => DOLLAR)
    },
  })
  return document.toString({ lineWidth: 0 })
}

const DOLLAR = `\${PLASMA_DOLLAR:-$}`
