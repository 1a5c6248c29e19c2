/**
 * True in the full tier (`npm run test:full`), where a test should run with all its seeds and its
 * largest load. Anywhere else it should use a load that is just large enough, because the gate has
 * a budget of time.
 */
export const IS_FULL_TIER: boolean = Boolean(process.env.PLASMA_LONG)

/**
 * How long a test waits for a command, or for a cluster to make progress, before it fails. The
 * loads of the full tier can keep every core busy for minutes: with six nodes and 2 GB on two
 * cores, a deployment has taken over a minute.
 */
export const PROGRESS_TIMEOUT_MS: number = IS_FULL_TIER ? 300_000 : 60_000
