/**
 * The step types of the compatibility script. Steps describe only actions; etcd provides the
 * expected output.
 */

/** An `etcdctl` command. */
export interface CtlStep {
  readonly kind: 'ctl'
  readonly args: readonly string[]
  readonly input: string
  /** A name for the granted lease, which later commands can use as `$name`. */
  readonly lease?: string
  /** Stops a long-running command after this many lines of output. */
  readonly lines?: number
}

/** A unary gRPC call. */
export interface CallStep {
  readonly kind: 'call'
  /** `Service/Method`, without the package. */
  readonly method: string
  readonly request: object
  readonly metadata: Readonly<Record<string, string>>
}

/** A bidirectional stream, driven by a sequence of actions. */
export interface StreamStep {
  readonly kind: 'stream'
  readonly method: string
  readonly acts: readonly Act[]
}

/** An action on a bidirectional stream. */
export type Act =
  | { readonly act: 'send'; readonly request: object }
  /** Waits until this many responses have arrived in total. */
  | { readonly act: 'until'; readonly responses: number }
  | { readonly act: 'do'; readonly step: Step }
  /** Gives unexpected responses time to arrive. */
  | { readonly act: 'pause'; readonly ms: number }

/** Lets time pass, for leases to expire. */
export interface PauseStep {
  readonly kind: 'pause'
  readonly ms: number
}

export type Step = CtlStep | CallStep | StreamStep | PauseStep

/** A string command is split at spaces. Pass an array if an argument contains spaces. */
export function ctl(command: string | readonly string[], input = ''): CtlStep {
  return { kind: 'ctl', args: words(command), input }
}

export function grant(command: string, lease: string): CtlStep {
  return { kind: 'ctl', args: words(command), input: '', lease }
}

/** Builds a long-running `etcdctl` step that stops after `lines` lines of output. */
export function watching(command: string, lines: number, input = ''): CtlStep {
  return { kind: 'ctl', args: words(command), input, lines }
}

export function call(
  method: string,
  request: object,
  metadata: Readonly<Record<string, string>> = {},
): CallStep {
  return { kind: 'call', method, request, metadata }
}

export function stream(method: string, ...acts: readonly Act[]): StreamStep {
  return { kind: 'stream', method, acts }
}

export const send = (request: object): Act => ({ act: 'send', request })
export const until = (responses: number): Act => ({ act: 'until', responses })
export const perform = (step: Step): Act => ({ act: 'do', step })
export const pause = (ms: number): Act => ({ act: 'pause', ms })

function words(command: string | readonly string[]): readonly string[] {
  return typeof command === 'string' ? command.split(' ') : command
}

/** Returns the step's name in reports and in the list of differences. */
export function describeStep(step: Step): string {
  switch (step.kind) {
    case 'ctl':
      return `etcdctl ${step.args.join(' ')}${step.input === '' ? '' : ` < ${brief(step.input)}`}`
    case 'call':
      return `${step.method} ${brief(step.request)}`
    case 'stream':
      return `${step.method} ${brief(step.acts)}`
    case 'pause':
      return `pause ${step.ms} ms`
  }
}

/** Formats a value as JSON of at most 160 characters. */
function brief(value: object | string): string {
  const text = JSON.stringify(value)
  return text.length <= 160 ? text : `${text.slice(0, 157)}...`
}
