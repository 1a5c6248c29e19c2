/**
 * Import rules, checked by `npm run check`. Type-only imports count like any other, except
 * in checkers.
 * A path below names a file or a directory with everything in it; `*` matches within one segment.
 */

/** The code of the services. All else in `src` is the base, or one of the `ENTRY_POINTS`. */
const SERVICES = [
  'src/services',
  'src/durable',
  'src/*/flaredb',
  'src/*/iam',
  // Chainfire's state machine and actors belong to the base, because the system group runs them.
  'src/api/chainfire',
  'src/client/chainfire',
  'src/*/import',
]
/** The files that put the services together, for the program, the libraries and the simulator. */
const ENTRY_POINTS = [
  'main.ts',
  'services.ts',
  'tools.ts',
  'src/client/index.ts',
  'src/client/connect.ts',
  'src/cli/index.ts',
  'sim/index.ts',
  'sim/suites.ts',
  'sim/plasma-actors.ts',
  'sim/restorers.ts',
  'sim/mutants/catalogue.ts',
]
/** These try a whole cluster as its users do, so they call every service. */
const WHOLE_CLUSTER = ['src/cli/smoke', 'sim/clients', 'sim/configured', 'sim/real', 'bench']
/** A command connects with the client of all services, and logs in at IAM if the cluster has it. */
const SESSIONS = ['src/cli/session.ts', 'src/cli/auth', 'src/cli/service', 'src/cli/membership']
const DURABLE = ['src/durable', 'sim/durable']

/**
 * The parts of an actor that request handlers may use: its messages, and the formats within them.
 */
const PROTOCOLS = [
  'src/**/actors/**/protocol.ts',
  'src/**/actors/**/schemas.ts',
  'src/actors/chainfire/command.ts',
  'src/actors/chainfire/group/answers.ts',
  'src/actors/chainfire/system',
  'src/actors/flaredb/system-records.ts',
  'src/actors/iam/admin-records.ts',
]
/** The limits that also give the config its defaults. */
const DEFAULTS = ['src/actors/**/options.ts', 'src/api/limits.ts']
const RUNTIME_API = 'src/runtime/index.ts'
const PAGES = ['src/**/console', 'sim/engine/html/page']
const GENERATED = 'generated/proto'

/**
 * What the layers may import. The durable layer's folders follow the same rules as their namesakes.
 */
const FOR_ACTORS = ['src/base', 'src/core', 'src/storage', RUNTIME_API]
const FOR_FORMATS = ['src/base', 'src/core', GENERATED]
const FOR_API = [...FOR_FORMATS, 'src/rpc', 'src/formats', RUNTIME_API, ...PROTOCOLS]
const FOR_CLIENTS = [
  'src/base',
  'src/core/access',
  'src/core/flaredb',
  'src/core/iam',
  'src/rpc',
  'src/formats',
  GENERATED,
]
const FOR_NODE = [
  'src/base',
  'src/package',
  'src/core',
  'src/storage',
  'src/net',
  'src/runtime',
  'src/actors',
  'src/rpc',
  'src/formats',
  'src/api',
  GENERATED,
]
const FOR_COMMANDS = [
  'src/base',
  'src/package',
  'src/local',
  'src/core/access',
  'src/core/iam',
  'src/core/flaredb/region/limits.ts',
  'src/core/flaredb/region/timestamps.ts',
  'src/core/health/findings.ts',
  'src/core/membership/tolerance.ts',
  'src/formats/backup',
  'src/formats/bug-report.ts',
  'src/formats/display.ts',
  'src/rpc/certificate-chain.ts',
  'src/client',
  'src/node',
]
/** What the client of the durable layer needs of it, and adds to `plasma-cluster/client`. */
const DURABLE_CLIENT = [
  'src/durable/client',
  'src/durable/core',
  'src/durable/formats',
  'src/durable/actors/definition.ts',
  'src/durable/workflows/status.ts',
  'src/durable/workflows/types.ts',
]

/** What each directory may import, besides itself. The most specific entry applies. */
const LAYERS = {
  'main.ts': ['services.ts', 'tools.ts', 'src/cli/program.ts'],
  'tools.ts': [
    'src/package',
    'src/node/service.ts',
    'src/cli/smoke/command.ts',
    'apps/*/command.ts',
    'apps/*/smoke.ts',
    'sim/main.ts',
    'bench/main.ts',
  ],
  'services.ts': [
    'src/package',
    'src/node/service.ts',
    'src/services/*/index.ts',
    'src/services/runtime/services.ts',
    'src/durable/service/index.ts',
  ],
  'src/base': [],
  'src/package': [],
  'src/core': ['src/base'],
  'src/storage': ['src/base', 'src/core/raft'],
  'src/net': ['src/base', 'src/core/membership'],
  'src/runtime': ['src/base', 'src/storage', 'src/net'],
  'src/actors': FOR_ACTORS,
  'src/rpc': ['src/base', GENERATED],
  'src/formats': FOR_FORMATS,
  'src/api': FOR_API,
  'src/client': [...FOR_CLIENTS, ...DURABLE_CLIENT],
  'src/node/config': [
    'src/base',
    'src/package',
    'src/core/access',
    'src/core/membership',
    'src/actors/chainfire/system/names.ts',
    'src/node/error.ts',
    'src/node/os/cgroup.ts',
    'src/rpc/certificate-chain.ts',
    ...DEFAULTS,
  ],
  'src/node': FOR_NODE,
  'src/local': ['src/node/error.ts', 'src/node/os/ports.ts'],
  'src/cli': [...FOR_COMMANDS, 'src/services/iam'],
  'src/services': [...FOR_NODE, 'src/node', 'src/cli'],

  'src/durable/core': ['src/base', 'src/core'],
  'src/durable/actors': [...FOR_ACTORS, 'src/actors', 'src/durable/core'],
  'src/durable/attempts': [
    'src/base',
    'src/durable/core',
    'src/durable/actors/code',
    'src/durable/actors/effect.ts',
    'src/durable/actors/logger.ts',
  ],
  'src/durable/workflows': [
    'src/base/assert.ts',
    'src/base/backoff.ts',
    'src/base/properties.ts',
    'src/durable/actors/index.ts',
    'src/durable/actors/for-workflows.ts',
  ],
  'src/durable/formats': [...FOR_FORMATS, 'src/formats', 'src/durable/core'],
  'src/durable/api': [...FOR_API, 'src/api', 'src/durable/core', 'src/durable/formats'],
  'src/durable/client': [...FOR_CLIENTS, 'src/client', ...DURABLE_CLIENT],
  'src/durable/worker': [
    'src/base',
    'src/package',
    'src/client',
    'src/durable/core',
    'src/durable/actors/effect.ts',
    'src/durable/attempts',
    'src/durable/client',
  ],
  'src/durable/node': [
    ...FOR_NODE,
    'src/node',
    'src/durable/core',
    'src/durable/actors',
    'src/durable/attempts',
    'src/durable/api',
    'src/durable/service',
  ],
  'src/durable/cli': [...FOR_COMMANDS, 'src/cli', 'src/durable/node', ...DURABLE_CLIENT],
  'src/durable/console': ['src/api/admin/console', ...DURABLE_CLIENT],
  'src/durable/service': [...FOR_NODE, 'src/node', 'src/services', 'src/durable'],

  'sim/real': [
    'src/base',
    'src/package',
    'src/local',
    'src/client',
    'src/node',
    'src/cli',
    'src/durable/core/namespace.ts',
    'src/formats/backup',
    'src/actors/runtime-actors',
    'src/services/runtime',
    'src/api/admin/faults.ts',
    'src/rpc/http.ts',
    'sim/engine',
    'sim/clients',
    'sim/runtime',
    'sim/*/real-load.ts',
    'sim/durable/user/types.ts',
    'sim/user/user-stack.ts',
    'sim/user/types.ts',
    'sim/user/vacuity.ts',
    'src/core/membership/changes.ts',
    'sim/parse.ts',
    'sim/configured/configs.ts',
    'src/durable/client',
    'src/durable/cli/deploy/bundle.ts',
    'src/durable/service/config-keys.ts',
    GENERATED,
    'sim/commands/arguments.ts',
    'sim/commands/output.ts',
  ],
  sim: [
    ...FOR_NODE,
    'services.ts',
    'src/client',
    'src/services',
    'src/durable',
    'src/node/config',
    'src/node/service.ts',
    'src/node/configured-spec.ts',
    'src/node/routers.ts',
    'src/node/spec.ts',
    'src/node/cluster/config-check.ts',
    'src/services/runtime/attempts.ts',
    'src/services/runtime/types.ts',
    'src/node/os/directories.ts',
    'src/node/offline/service.ts',
    'src/node/restore/contents.ts',
    'src/node/new-cluster/group.ts',
    'src/node/new-cluster/plan.ts',
    'src/cli/flags.ts',
    'src/cli/output.ts',
  ],
  bench: [
    'src/base',
    'src/package',
    'src/durable/core/namespace.ts',
    'src/core/access',
    'src/core/iam',
    'src/durable/cli/deploy/bundle.ts',
    'src/durable/actors/index.ts',
    'src/durable/workflows/index.ts',
    'src/durable/client',
    'src/client',
    'src/local',
    'src/node/config',
    'src/node/os/directories.ts',
    'src/node/os/file-limit.ts',
    GENERATED,
  ],
}

/**
 * Within these directories, an entry may import only the entries before it, so no two of them form
 * a cycle. dependency-cruiser's own rule for folders misses a cycle that passes through a
 * subdirectory.
 */
const ORDERS = {
  src: [
    'base',
    'package',
    'core',
    'storage',
    'net',
    'runtime',
    'actors',
    'rpc',
    'formats',
    'api',
    'client',
    'node',
    'local',
    'cli',
  ],
  'src/api': [
    'backoff.ts',
    'batcher.ts',
    'call-budget.ts',
    'limits.ts',
    'link-aware-caller.ts',
    'most-advanced.ts',
    'group',
    'access',
    'records',
    'backup',
    'membership',
    'admin',
    'service.ts',
    'port.ts',
    'server.ts',
    'iam',
    'flaredb',
    'chainfire',
    'runtime-actors',
  ],
}

/**
 * What users import into their own programs. A worker starts its thread by path, so that is listed
 * too.
 */
const LIBRARIES = [
  'src/durable/worker/index.ts',
  'src/durable/worker/thread.ts',
  'src/client',
  'src/durable/client',
  'src/durable/actors/index.ts',
  'src/durable/workflows/index.ts',
]
/** The server's code. No chain of imports may lead here from `LIBRARIES`. */
const SERVER = [
  'src/**/node',
  'src/**/api',
  'src/**/actors',
  'src/runtime',
  'src/storage',
  'src/net',
]
/**
 * The exceptions within `SERVER`: the API with which users define actors, and what runs their code.
 */
const ACTOR_API = ['src/durable/actors/*.ts', 'src/durable/actors/code']

/** Raft, which may not import any of the state machines that it replicates. */
const RAFT = ['src/core/raft', 'src/actors/raft-peer']

const NODE = ['src/node', 'src/services', 'src/durable/node', 'src/durable/service']

/** Implementations that use real disks, sockets or threads, and who may choose them. */
const ADAPTERS = {
  'src/storage/level': NODE,
  'src/net/swarm': NODE,
  'src/runtime/threads': NODE,
}

/** Where each package may be imported. Replacing a package then changes only these directories. */
const PACKAGES = {
  'ipaddr.js': ['src/base'],
  'classic-level': ['src/storage/level'],
  '@node-rs/crc32': ['src/core/raft/entry.ts', 'src/storage', 'src/formats/backup'],
  hyperdht: ['src/net/swarm'],
  hyperswarm: ['src/net/swarm'],
  '@hyperswarm/secret-stream': ['src/net/swarm'],
  'udx-native': ['src/net/swarm'],
  msgpackr: ['src/base/msgpack.ts'],
  piscina: [
    'src/runtime/threads',
    'sim/commands/pool.ts',
    'sim/runtime/threads.ts',
    'bench/rows/actors.ts',
  ],
  croner: ['src/durable/actors/code/repeat.ts', 'sim/user/guards.ts'],
  '@bufbuild/protobuf': ['src/rpc', 'sim/serving/reach-recorder.ts'],
  jose: ['src/formats/iam', 'src/api/iam'],
  ws: ['src/durable/api/socket/server.ts', 'src/durable/api/socket/client-socket.ts'],
  'prom-client': ['src/api/admin'],
  '@grpc/grpc-js': ['src/**/client', 'bench/clients'],
  htm: PAGES,
  preact: PAGES,
  pino: [...NODE, 'src/durable/worker'],
  '@opentelemetry/api': ['src/durable/node/otel-tracer.ts'],
  '@opentelemetry/core': ['src/durable/node/otel-tracer.ts'],
  '@opentelemetry/exporter-trace-otlp-proto': ['src/durable/node/otel-tracer.ts'],
  '@opentelemetry/resources': ['src/durable/node/otel-tracer.ts'],
  '@opentelemetry/sdk-trace-base': ['src/durable/node/otel-tracer.ts'],
  yaml: ['src/node/config', 'sim/engine/faults', 'sim/real/soak'],
  zod: [
    'src/node/config',
    'src/services/*/config*.ts',
    'src/durable/service/config*.ts',
    'sim/engine/faults',
    'src/durable/actors',
    'src/actors/runtime-actors',
    'src/services/runtime/index.ts',
    'src/services/runtime/options.ts',
    'src/durable/worker/implement.ts',
    'src/durable/api/deploy/service.ts',
    'src/cli/service/environment.ts',
    'src/cli/iam/policy-file.ts',
    'bench/actors.ts',
  ],
  asn1js: ['src/cli'],
  'cli-table3': ['src/cli'],
  commander: [
    'sim/main.ts',
    'sim/commands',
    'bench/main.ts',
    'src/**/cli',
    'src/services/*/command.ts',
    'src/node/service.ts',
  ],
  'csv-parse': ['src/cli'],
  acorn: ['src/durable/cli/deploy'],
  'acorn-walk': ['src/durable/cli/deploy'],
  esbuild: ['src/durable/cli/deploy'],
  'log-update': ['src/**/cli'],
  'openid-client': ['src/cli'],
  picocolors: ['src/**/cli', 'src/services'],
  pkijs: ['src/cli'],
  '@scure/base': ['src/node/config'],
  '@aws-sdk/client-s3': ['src/node/backup'],
  'age-encryption': ['src/node/backup'],
}

/** Code that also runs in the simulator and must not use Node's built-in modules. */
const WITHOUT_NODE = ['src/base', 'src/**/core', 'src/**/actors', 'src/durable/workflows']

/** Hashes and signatures are deterministic, so they may use `node:crypto`. */
const CRYPTO = 'src/base/crypto.ts'

/** These use Plasma as its users do: through the client libraries and the command line. */
const CLIENT_ONLY = [
  'test/cli',
  'test/cluster',
  'test/durable/cli',
  'test/durable/cluster',
  'test/compat',
  'examples',
]

/**
 * A checker that ran production logic would share its bugs, so it imports only types from there.
 */
const CHECKERS = [
  'sim/**/checkers',
  // Plain data and helpers that checkers share with the rest of the simulator.
  'sim/*/workload/history.ts',
  'sim/chainfire/workload/requests.ts',
  'sim/flaredb/workload/keys.ts',
  'sim/engine/world/hash.ts',
]
/** What else checkers may run: the decoders of rows, and the lookup of running actors. */
const CHECKER_ACCESS = [
  'sim/engine/world/decoders.ts',
  'sim/engine/world/inspection.ts',
  'sim/engine/report.ts',
]

const PRODUCT = ['main.ts', 'services.ts', 'tools.ts', 'src', 'sim', 'bench']

/** Converts paths to the regular expression that dependency-cruiser expects. */
function pattern(paths) {
  const expand = (token) => ({ '**/': '(?:.*/|)', '*': '[^/]*', '.': '\\.' })[token]
  return `^(?:${paths.map((path) => path.replace(/\*\*\/|[*.]/g, expand)).join('|')})(?:/|$)`
}

function select(paths, except = []) {
  return { path: pattern(paths), ...(except.length > 0 && { pathNot: pattern(except) }) }
}

const forbid = (name, from, to) => ({ name, severity: 'error', from, to })
const installed = (name) => `node_modules/${name}`
const layers = Object.keys(LAYERS)

export default {
  forbidden: [
    forbid('no-cycles', { pathNot: pattern([GENERATED]) }, { circular: true }),
    forbid(
      'base-independent-of-services',
      select(['src'], [...SERVICES, ...ENTRY_POINTS, ...WHOLE_CLUSTER, ...SESSIONS]),
      select([...SERVICES, ...ENTRY_POINTS]),
    ),
    forbid(
      'only-entry-points-import-durable',
      select(PRODUCT, [...DURABLE, ...ENTRY_POINTS, ...WHOLE_CLUSTER]),
      select(DURABLE),
    ),
    forbid('unresolvable-import', {}, { couldNotResolve: true }),
    forbid('directory-missing-from-LAYERS', select(PRODUCT, layers), {}),
    ...Object.entries(LAYERS).map(([layer, allowed]) => {
      const nested = layers.filter((other) => other.startsWith(`${layer}/`))
      return forbid(
        `layer:${layer}`,
        select([layer], nested),
        select([...PRODUCT, 'test', 'examples', 'apps'], [layer, ...allowed]),
      )
    }),
    ...Object.entries(ORDERS).flatMap(([parent, names]) => {
      const paths = names.map((name) => `${parent}/${name}`)
      return paths.map((path, index) =>
        forbid(
          `order:${parent}`,
          select([path]),
          select([parent], [...paths.slice(0, index + 1), 'src/services', 'src/durable']),
        ),
      )
    }),
    forbid('raft-independent-of-chainfire', select(RAFT), select(['src/*/chainfire'])),
    forbid('libraries-independent-of-server', select(LIBRARIES), {
      ...select(SERVER, ACTOR_API),
      reachable: true,
    }),
    forbid('engine-independent-of-suites', select(['sim/engine']), select(['sim'], ['sim/engine'])),
    ...Object.entries(ADAPTERS).map(([adapter, users]) =>
      forbid(`adapter:${adapter}`, select(PRODUCT, [adapter, ...users]), select([adapter])),
    ),
    ...Object.entries(PACKAGES).map(([name, owners]) =>
      forbid(`package:${name}`, select(PRODUCT, owners), select([installed(name)])),
    ),
    forbid(
      'package-missing-from-PACKAGES',
      select(PRODUCT),
      select(['node_modules'], Object.keys(PACKAGES).map(installed)),
    ),
    forbid('independent-checkers', select(CHECKERS), {
      ...select(PRODUCT, [...CHECKERS, ...CHECKER_ACCESS]),
      dependencyTypesNot: ['type-only'],
    }),
    forbid('no-node-modules', select(WITHOUT_NODE, [CRYPTO]), { dependencyTypes: ['core'] }),
    forbid(
      'client-only',
      select(CLIENT_ONLY),
      select(
        ['src'],
        [
          'src/client',
          'src/durable/client',
          'src/durable/actors/index.ts',
          'src/durable/workflows/index.ts',
          'src/durable/worker/index.ts',
          'src/services/runtime/index.ts',
          'src/local/issuer.ts',
        ],
      ),
    ),
    // An import by the package's name is not `local`.
    forbid('apps-use-package-exports', select(['apps']), {
      pathNot: pattern(['apps']),
      dependencyTypes: ['local'],
    }),
    forbid(
      'independent-apps',
      { path: '^apps/([^/]+)/' },
      { path: '^apps/', pathNot: '^apps/$1/' },
    ),
  ],
  options: {
    // dependency-cruiser cannot use TypeScript 7.0 as its parser.
    parser: 'swc',
    doNotFollow: { path: 'node_modules' },
    skipAnalysisNotInRules: true,
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['plasma-source', 'node', 'import', 'default'],
    },
  },
}
