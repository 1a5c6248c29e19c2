/** Normalizes the values that legitimately differ between clusters: IDs, terms and times. */

const HEADER_IDS = /"(cluster_id|member_id|raft_term)":\s*"?\d+"?/g
const FIELD_IDS = /"(ClusterID|MemberID|RaftTerm)"\s*:\s*\d+/g
const SECONDS_LEFT = /remaining\((\d+)s\)/g
/** etcd keeps a lease's keys in a hash map. */
const ATTACHED_KEYS = /attached keys\(\[(.*)\]\)/g
const RETRY_WARNING = /^\{"level":"warn".*\}$/gm
const GRPC_ERROR = /"error":"((?:[^"\\]|\\.)*)"/

/** Normalizes everything except the values in `Variables`. */
export function normalize(text: string): string {
  return text
    .replace(HEADER_IDS, '"$1":0')
    .replace(FIELD_IDS, '"$1":0')
    .replace(SECONDS_LEFT, 'remaining(some s)')
    .replace(ATTACHED_KEYS, (_, keys: string) => `attached keys(${keys.split(' ').sort()})`)
    .replace(RETRY_WARNING, (line) => `warning: ${GRPC_ERROR.exec(line)?.[1] ?? ''}`)
    .trimEnd()
}

/** Maps the script's names to values that differ between clusters, such as lease IDs. */
export class Variables {
  readonly #values = new Map<string, string>()

  define(name: string, value: string): void {
    this.#values.set(name, value)
  }

  /** Replaces each `$name` with its value. */
  expand(text: string): string {
    return text.replace(/\$(\w+)/g, (match, name: string) => this.#values.get(name) ?? match)
  }

  /** Replaces each value with its `$name`. A hexadecimal ID is also replaced in decimal. */
  mask(text: string): string {
    let masked = text
    for (const [name, value] of this.#values) {
      masked = masked.replaceAll(value, () => `$${name}`)
      if (!/^[\da-f]+$/.test(value)) continue
      const id = BigInt(`0x${value}`)
      for (const form of [id.toString(16), id.toString()]) {
        masked = masked.replaceAll(form, () => `$${name}`)
      }
    }
    return masked
  }
}
