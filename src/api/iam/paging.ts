/** Pages of a list: how many, and behind what. */

import { WrongField } from './formats/shapes.ts'

const DEFAULT = 100
const MOST = 1_000

export interface Page {
  readonly limit: number
  /** What the page before ended with; empty: this is the first. */
  readonly after: string
}

export function pageOf(asked: { readonly pageSize: number; readonly pageToken: string }): Page {
  const { pageSize, pageToken } = asked
  if (pageSize > MOST) throw new WrongField('page_size', `${MOST} at most`)
  return { limit: pageSize === 0 ? DEFAULT : pageSize, after: pageToken }
}
