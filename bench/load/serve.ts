/** The IPC loop of a load generator process: receives jobs and replies with results. */

export type Reply<Result> = { readonly result: Result } | { readonly error: string }

export function serve<Job, Result>(perform: (job: Job) => Promise<Result>): void {
  const send = (reply: Reply<Result>): void => {
    process.send?.(reply)
  }
  process.on('message', (job: Job) => {
    perform(job).then(
      (result) => send({ result }),
      (error: Error) => send({ error: error.message }),
    )
  })
}
