/** Drives the console in a browser. */

import type { Page } from 'playwright-core'

export const CHROMIUM = '/usr/bin/chromium'

export const shows = (page: Page, selector: string, hasText: string | RegExp): Promise<void> =>
  page.locator(selector, { hasText }).first().waitFor()

/** With the keyboard, which must reach everything. */
export const press = (
  page: Page,
  name: string,
  role: 'button' | 'link' = 'button',
): Promise<void> => page.getByRole(role, { name, exact: true }).first().press('Enter')
