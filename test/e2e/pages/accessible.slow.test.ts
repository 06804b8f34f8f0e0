import type { Browser } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { accessibilityViolations, openBrowser } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";

const PHONE = { width: 390, height: 844 };
const DESKTOP = { width: 1440, height: 900 };

/** Each page, with a text that appears once it has loaded. */
const PAGES = [
  ["#/", "Clients can read and write"],
  ["#/keys/default", "cart"],
  ["#/keys/default/cart", "Content type"],
  ["#/cluster", "Partition map"],
  ["playground/", "A stale read"],
] as const;

describe.skipIf(!needs("chromium"))("a node's web pages", () => {
  let cluster: Cluster;
  let browser: Browser;

  beforeAll(async () => {
    [cluster, browser] = await Promise.all([startCluster({ nodes: 3 }), openBrowser()]);
    const headers = { "content-type": "application/json" };
    const url = `${cluster.urls[0]}/v1/kv/default/cart`;
    await fetch(url, { method: "PUT", body: `{"apples": 3}`, headers });
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.stop();
  });

  for (const [path, shown] of PAGES) {
    for (const colorScheme of ["light", "dark"] as const) {
      test(`${path} has no axe accessibility violations, and fits a phone screen (${colorScheme})`, async () => {
        const page = await browser.newPage({
          colorScheme,
          viewport: DESKTOP,
          reducedMotion: "reduce",
        });
        page.setDefaultTimeout(90_000);
        await page.goto(`${cluster.urls[0]}/${path}`);
        await page.getByText(shown).first().waitFor();
        expect(await accessibilityViolations(page)).toEqual([]);
        await page.setViewportSize(PHONE);
        // The layout adapts to the new width asynchronously.
        const width = (): Promise<unknown> => page.evaluate("document.documentElement.scrollWidth");
        await expect.poll(width).toBeLessThanOrEqual(PHONE.width);
        await page.close();
      });
    }
  }
});
