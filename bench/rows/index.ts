/** All rows, in running order. */

import { ACTOR_ROWS } from './actors.ts'
import { BACKUP_ROWS } from './backup.ts'
import { CONTENTION_ROWS } from './contention.ts'
import { AUTH_PUT_ROW } from './etcd-auth.ts'
import { GROWTH_ROWS } from './growth.ts'
import { IAM_ROW } from './iam.ts'
import { IDLE_REGION_ROWS } from './idle-regions.ts'
import { JSON_ROW } from './json.ts'
import { KUBERNETES_ROW } from './kubernetes.ts'
import { LARGE_ROWS } from './large.ts'
import { PUT_ROWS } from './puts.ts'
import type { Row } from './row.ts'
import { YCSB_ROWS } from './ycsb.ts'

export const DEFAULT_ROWS: readonly Row[] = [
  ...PUT_ROWS,
  KUBERNETES_ROW,
  ...LARGE_ROWS,
  ...YCSB_ROWS,
  ...CONTENTION_ROWS,
  ...GROWTH_ROWS,
]

/** These run only if `--rows` names them. */
export const OPTIONAL_ROWS: readonly Row[] = [
  AUTH_PUT_ROW,
  IAM_ROW,
  JSON_ROW,
  ...IDLE_REGION_ROWS,
  ...ACTOR_ROWS,
  ...BACKUP_ROWS,
]
