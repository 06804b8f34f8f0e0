import process from "node:process";
import axe from "axe-core";
import { chromium, type Browser, type Page } from "playwright-core";

/**
 * Debian's Chromium, with background network requests disabled. Check `needs("chromium")` first.
 */
export const CHROMIUM: { readonly executablePath: string; readonly args: readonly string[] } = {
  executablePath: "/usr/bin/chromium",
  // Chromium's sandbox does not work as root, e.g. in a container.
  args: [
    ...(process.getuid?.() === 0 ? ["--no-sandbox"] : []),
    "--disable-gpu",
    "--disable-background-networking",
  ],
};

/** @param hasBackForwardCache as in a user's browser. Playwright does not see a page return from it, so avoid `goBack`. */
export function openBrowser({ hasBackForwardCache = false } = {}): Promise<Browser> {
  const ignoreDefaultArgs = hasBackForwardCache ? ["--disable-back-forward-cache"] : [];
  return chromium.launch({ ...CHROMIUM, args: [...CHROMIUM.args], ignoreDefaultArgs });
}

/** The accessibility violations that axe finds: each rule with the elements that violate it. */
export async function accessibilityViolations(page: Page): Promise<readonly unknown[]> {
  // Injected through the DevTools protocol, which the page's CSP does not restrict.
  await page.evaluate(axe.source);
  return page.evaluate(
    "axe.run().then(({ violations }) => violations.map(({ id, nodes }) => [id, nodes.map(({ html }) => html)]))",
  );
}

/** Makes the console, which takes the time from its node, believe that this much has passed. */
export async function advanceNodeClock(page: Page, ms: number): Promise<void> {
  const body = await (await fetch(new URL("/v1/nodes", page.url()))).text();
  await page.route("**/v1/nodes", (route) =>
    route.fulfill({ body, headers: { date: new Date(Date.now() + ms).toUTCString() } }),
  );
}
