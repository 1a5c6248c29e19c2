/** What `enqueue` needs of a host that has made no promise. */

export const sentAt = (nowMs: number) => ({ nowMs, promiseMs: 0 })
