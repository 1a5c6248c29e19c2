/** The `plasma-cluster/sim` package export: runs your own actors in the deterministic simulator. */

import { installGuards } from './user/guards.ts'

export { ActorError } from '../src/client/actors/error.ts'
export {
  defineRuntimeSimulation,
  type RuntimeSeedOptions,
  simulateRuntime,
} from './runtime/define.ts'
export { defineModel } from './runtime/model.ts'
export type {
  ModelOptions,
  RuntimeCall,
  RuntimeCheckContext,
  RuntimeConditionContext,
  RuntimeFault,
  RuntimeSimulationOptions,
  RuntimeWorkloadContext,
} from './runtime/types.ts'
export { type DefinedSimulation, defineSimulation } from './user/define.ts'
export { retrying } from './user/retrying.ts'
export { scenario } from './user/scenario.ts'
export { SimulationFailure, simulate } from './user/simulate.ts'
export type {
  CheckContext,
  ClientContext,
  FakeContext,
  FaultKind,
  InvariantContext,
  ScenarioContext,
  ScenarioOptions,
  SeedOptions,
  SimulatedRandom,
  SimulatedServices,
  SimulatedUser,
  SimulationOptions,
  SimulationResult,
  TimelineStep,
  WorkloadContext,
} from './user/types.ts'

// On import, because the modules that are imported next may copy functions such as `Date.now`.
installGuards()
