/** What the API page of `plasma-cluster/actors` shows, and in which order. */

export const OUTLINE = {
  Actors: ['defineDurableActor', 'DurableActorOptions', 'declareDurableActor', 'ActorIam', 'z'],
  Handlers: ['handler', 'internalHandler', 'query', 'ApplicationError', 'Cause'],
  Contexts: ['DurableContext', 'QueryContext', 'ActorId', 'DurableCaller', 'Repeat', 'Logger'],
  'End users and connections': [
    'AuthorizeRequest',
    'EndUser',
    'Operation',
    'Connection',
    'Connections',
  ],
  Effects: [
    'defineEffect',
    'EffectOptions',
    'EffectContext',
    'EffectAttempts',
    'RetryOptions',
    'declareEffect',
    'DeclaredEffectOptions',
    'QueueOption',
    'KeyOption',
  ],
  Results: [
    'Requester',
    'ResultHandler',
    'ResultOptions',
    'RequestOptions',
    'Result',
    'ResultError',
  ],
  Collections: [
    'collection',
    'CollectionOptions',
    'Collection',
    'ReadonlyCollection',
    'RangeOptions',
    'RowKey',
    'KeyPart',
  ],
  'History and indexes': ['HistoryOptions', 'Indexed', 'IndexValue'],
  Values: ['bytes', 'parseJson', 'stringifyJson'],
  'For libraries': ['ActorMemory', 'HandlerBudget', 'strictJson', 'causesOf', 'checkIndexValue'],
  'Types of an actor': ['StateOf', 'EventOf', 'BroadcastOf'],
}

/** The older form of `results`, and inferred types, which are exported so that users' declaration files can name them. */
export const OMITTED = [
  'resultHandler',
  'Calls',
  'CollectionDefinition',
  'Collections',
  'DeclaredEffect',
  'DurableActor',
  'DurableDeclaration',
  'Effect',
  'Handler',
  'HandlerRole',
  'Immutable',
  'KindRole',
  'Messages',
  'None',
  'Requests',
  'ResultSource',
]

/** Type arguments, nested up to `depth` times. */
const brackets = (depth: number): string =>
  `<(?:[^<>]${depth > 0 ? `|${brackets(depth - 1)}` : ''})*>`
const generic = (name: string): RegExp => new RegExp(`\\b(${name})${brackets(4)}`, 'g')

/** These remove what serves only inference. They apply in order. */
const REWRITES: readonly (readonly [RegExp, string])[] = [
  [/\b(?:NoInfer|Synchronous)<([^<>]+)>/g, '$1'],
  [/ResultOptionsFor<R, null> & Pick<.*?>/g, 'RequestOptions'],
  [generic('ResultOptionsFor'), 'ResultOptions'],
  [generic('NamedHandlers'), 'Record<string, Handler>'],
  [generic('ResultHandlers'), 'Record<string, ResultHandler>'],
  [
    generic(
      'function \\w+|run|Durable\\w+|QueryContext|(?:Declared)?Effect\\w*|(?:Result)?Handler',
    ),
    '$1',
  ],
  [/\b(Value|Data)Of<\w+>/g, '$1'],
  [/\.\.\.data: Arguments</g, 'data: z.input<'],
  [/collections\?: C$/gm, 'collections?: Record<string, CollectionDefinition>'],
  [/(events\?|inputs): [EI]\b/g, '$1: Record<string, z.ZodType>'],
  [/: (\w*Collection)s<C>/g, ': Record<string, $1>'],
  [/\bE\b/g, 'Events'],
  [/broadcasts\?: B\b/g, 'broadcasts?: Record<string, z.ZodType>'],
  [/\bB\b/g, 'Broadcasts'],
  [
    generic('ConnectionHandler'),
    '(state, connection: Connection, context: DurableContext) => void',
  ],
  [/readonly name: Name$/gm, 'readonly name: string'],
  [/context: Context\b/g, 'context: DurableContext'],
  [/\bResultSource\b/g, 'Effect | Handler | z.ZodType'],
  [/\bReceiver\b/g, 'DurableActor | DurableDeclaration'],
  [/=> Ignored\b/g, '=> void'],
]

export const simplify = (code: string): string =>
  REWRITES.reduce((text, [pattern, replacement]) => text.replace(pattern, replacement), code)
