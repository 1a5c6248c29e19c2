/** Drives the console in a browser. */

import type { Page } from 'playwright-core'

export const CHROMIUM = '/usr/bin/chromium'

export async function shows(page: Page, selector: string, hasText: string | RegExp): Promise<void> {
  try {
    await page.locator(selector, { hasText }).first().waitFor()
  } catch (cause) {
    const text = await page.locator('body').ariaSnapshot()
    throw new Error(`no ${hasText} in ${selector} at ${page.url()}:\n${text.slice(0, 5000)}`, {
      cause,
    })
  }
}

/** With the keyboard, which must reach everything. */
export const press = (
  page: Page,
  name: string,
  role: 'button' | 'link' = 'button',
): Promise<void> => page.getByRole(role, { name, exact: true }).first().press('Enter')
