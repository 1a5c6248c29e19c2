/** `plasma/cli`: flags, output, config files and logging for programs that are built on Plasma. */

export type { Log, LogLevel } from '../base/ports.ts'
export { Authority, type CertificateRequest, type CertificateWithKey } from './certificates.ts'
export {
  type ClusterSection,
  clusterSection,
  connectOptionsOfSection,
  loadConfigFile,
} from './config-file.ts'
export { confirm } from './confirm.ts'
export { CommandError, reportError } from './error.ts'
export { findProgram } from './find-program.ts'
export { parseCount, parseDurationMs, parseSize } from './flags.ts'
export { useLocalNode } from './local-node.ts'
export { openLog } from './log.ts'
export { EXIT, formatSize, Output } from './output.ts'
export { type ServiceSetup, setUpService } from './service-setup.ts'
export {
  type ClusterFlags,
  connectOptionsOf,
  type Session,
  withClusterFlags,
  withSession,
} from './session.ts'
export { shutdownSignal } from './shutdown.ts'
export { type AppSmoke, ensure, retryFor, type SmokeContext } from './smoke/check.ts'
