/** `plasma-cluster/workflows`: workflows and limiters. It is a library of durable actors, and is deployed with its user's code. */

export { defineWorkflow } from './define.ts'
export { defineLimiter, type Limiter, type LimiterOptions } from './limiter.ts'
export type { RunEnd, RunError, RunOutcome, RunStatus, StepStatus } from './status.ts'
export { StepError } from './step-error.ts'
export type { Branch, Flow, Settled, Step, Workflow, WorkflowOptions } from './types.ts'
