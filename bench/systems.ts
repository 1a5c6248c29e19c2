/**
 * The variants of Plasma that the benchmark can run: `default`, `tcp`, `shards=N` for a number of
 * worker threads, and `baseline` for the default settings of another clone, such as a release.
 */

export const isPlasma = (system: string): boolean =>
  /^(default|tcp|baseline|shards=\d+)$/.test(system)

/** Returns the settings in which a variant differs from the default, as `key=value`. */
export function setsOf(system: string): readonly string[] {
  if (system.startsWith('shards=')) return [system]
  return system === 'tcp' ? ['shards=auto', 'links.tcp=true'] : ['shards=auto']
}
