/**
 * Shutdown on signals. A terminal sends Ctrl-C to the whole foreground process group, and npm, the
 * launcher and `plasma up` each forward it, so signals in quick succession count as one.
 */

const DEBOUNCE_MS = 1500

/**
 * Calls `end` with false for the first signal and true (force) for later ones. SIGHUP also shuts
 * down, unless `hangUp` is given.
 */
export function onShutdownSignal(end: (force: boolean) => void, hangUp?: () => void): void {
  let firstMs: number | undefined
  const onSignal = (): void => {
    const nowMs = performance.now()
    if (firstMs !== undefined && nowMs - firstMs < DEBOUNCE_MS) return
    const force = firstMs !== undefined
    firstMs ??= nowMs
    end(force)
  }
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, onSignal)
  process.on('SIGHUP', hangUp ?? onSignal)
}
