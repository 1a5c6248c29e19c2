/** Puts a number and an English noun together for a message. */

/** Returns, for example, `1 actor` or `2,000 actors`. The noun must form its plural with "s". */
export const plural = (count: number, noun: string): string =>
  `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`
