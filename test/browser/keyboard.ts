/** Helpers for navigating a page with only the keyboard. */
import type { Page } from "playwright-core";

/** When to give up pressing Tab. No view has this many tab stops before its content. */
const TABS_MAX = 80;

export async function press(page: Page, ...keys: readonly string[]): Promise<void> {
  for (const key of keys) await page.keyboard.press(key);
}

/** Presses Tab until the element with this text or label has the focus. */
export async function tabTo(page: Page, name: string): Promise<void> {
  const focused = `(({ ariaLabel, labels, textContent }) =>
    ariaLabel ?? (labels?.[0]?.textContent ?? textContent).trim())(document.activeElement)`;
  for (let tabs = 0; (await page.evaluate(focused)) !== name; tabs++) {
    if (tabs === TABS_MAX) throw new Error(`the Tab key does not reach "${name}"`);
    await page.keyboard.press("Tab");
  }
}
