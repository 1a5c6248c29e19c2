/** The `plasma/client` package export. */

export * from './chainfire/index.ts'
