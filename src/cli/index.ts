/** `plasma/cli`: flags, output, config files and logging for programs that are built on Plasma. */

export type { Log, LogLevel } from '../base/ports.ts'
export { confirm } from './confirm.ts'
export { CommandError, reportError } from './error.ts'
export { parseCount, parseDurationMs, parseSize } from './flags.ts'
export { Authority, type CertificateRequest, type CertificateWithKey } from './init/certificates.ts'
export { useLocalNode } from './local-node.ts'
export { EXIT, formatSize, Output } from './output.ts'
export {
  type ClusterSection,
  clusterSection,
  connectOptionsOfSection,
  loadConfigFile,
} from './service/config-file.ts'
export { findProgram } from './service/find-program.ts'
export { openLog } from './service/log.ts'
export { type ServiceSetup, setUpService } from './service/setup.ts'
export {
  type ClusterFlags,
  connectOptionsOf,
  type Session,
  withClusterFlags,
  withSession,
} from './session.ts'
export { shutdownSignal } from './shutdown.ts'
export { type AppSmoke, ensure, retryFor, type SmokeContext } from './smoke/check.ts'
