/**
 * The entry point of `plasma`. It gives the command line its services, and adds the applications
 * and the tools.
 */

import { services } from './services.ts'
import { runProgram } from './src/cli/program.ts'
import { TOOLS } from './tools.ts'

await runProgram(services, TOOLS)
