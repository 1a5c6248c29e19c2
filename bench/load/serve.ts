/** The IPC loop of a load generator process: receives jobs and replies with results. */

export type Said<Result> = { readonly result: Result } | { readonly error: string }

export function serve<Job, Result>(perform: (job: Job) => Promise<Result>): void {
  const say = (said: Said<Result>): void => {
    process.send?.(said)
  }
  process.on('message', (job: Job) => {
    perform(job).then(
      (result) => say({ result }),
      (error: Error) => say({ error: error.message }),
    )
  })
}
