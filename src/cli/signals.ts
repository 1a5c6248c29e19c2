/**
 * Shutdown on signals. A terminal sends Ctrl-C to the whole foreground process group, and npm, the
 * launcher and `plasma up` each forward it, so signals in quick succession count as one.
 */

const MOMENT_MS = 1500

/**
 * Calls `end` with false for the first signal and true (force) for later ones. SIGHUP also shuts
 * down, unless `hangUp` is given.
 */
export function onWishToEnd(end: (again: boolean) => void, hangUp?: () => void): void {
  let firstMs: number | undefined
  const take = (): void => {
    const nowMs = performance.now()
    if (firstMs !== undefined && nowMs - firstMs < MOMENT_MS) return
    const again = firstMs !== undefined
    firstMs ??= nowMs
    end(again)
  }
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, take)
  process.on('SIGHUP', hangUp ?? take)
}
