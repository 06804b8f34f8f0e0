import { join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, test } from "vitest";
import { openBrowser } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";
import { DevCluster } from "../../support/processes/dev-cluster.ts";
import { PROJECT } from "../../support/project.ts";

/** The README's screenshot. `npm run pictures` regenerates it. */
const PICTURE = "docs/images/console.png";
const RENEWS = process.env["RENEW_PICTURES"] === "true";
/** The charts show five minutes. */
const LOAD_MS = 305_000;

describe.skipIf(!RENEWS || !needs("chromium"))("npm run pictures", () => {
  test(
    "takes a screenshot of the console after client load, with one node dead",
    { timeout: 2 * LOAD_MS },
    async () => {
      await using dev = await DevCluster.open();
      const browser = await openBrowser();
      try {
        const startedAt = performance.now();
        for (let nth = 0; performance.now() - startedAt < LOAD_MS; nth += 1) {
          const url = `${dev.url(nth % 2)}/v1/kv/default/user/${nth % 500}`;
          await fetch(url, {
            method: nth % 4 === 0 ? "PUT" : "GET",
            ...(nth % 4 === 0 && { body: "v" }),
          });
          if (nth % 4 === 0) await sleep(50);
        }
        const page = await browser.newPage({
          viewport: { width: 1200, height: 880 },
          deviceScaleFactor: 2,
        });
        await page.goto(dev.url(0));
        await page.getByRole("button", { name: "Kill n3" }).click();
        await page.getByRole("heading", { name: "1 problem" }).waitFor();
        await page.mouse.move(0, 0);
        const picture = await page.screenshot({
          path: join(PROJECT, PICTURE),
          animations: "disabled",
        });
        expect(picture.length).toBeGreaterThan(20_000);
      } finally {
        await browser.close();
      }
    },
  );
});
