/** The parts of steps' IDs, which alternate between a name and a branch of that group. */

export const SHOWN_NAMES = 10

/** Each branch that a step is within, with the name of the step or group that it has there. */
export function levelsOf(id: string): { branch: string; name: string }[] {
  const parts = id.split('/')
  return parts.flatMap((name, depth) =>
    depth % 2 ? [] : [{ branch: parts.slice(0, depth).join('/'), name }],
  )
}

export const withoutCounters = (id: string): string => id.replace(/#\d+/g, '')

/** For a message. */
export function namesOf(steps: readonly { readonly id: string }[]): string {
  const names = [...new Set(steps.map(({ id }) => `"${id.slice(0, 40)}"`))]
  const rest = names.length > SHOWN_NAMES ? ', …' : ''
  return names.slice(0, SHOWN_NAMES).join(', ') + rest || 'none'
}
