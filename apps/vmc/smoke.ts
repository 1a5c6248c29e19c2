import type { AppSmoke } from 'plasma/cli'

export const missing: AppSmoke['missing'] = () => 'has no checks'
export const checks: AppSmoke['checks'] = []
