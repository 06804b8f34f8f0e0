import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, test } from "vitest";
import { reportPage } from "../../../src/test-bench/report/page.ts";
import { openBrowser } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";
import { get, put } from "../../unit/test-bench/checker/support/operations.ts";
import { checkRunFiles } from "../../unit/jepsen-like/harness/run-folder.ts";

/** Unescaped, this would close an element, an attribute and a script. */
const HTML_INJECTION = `</td></script><img src="x" onerror='alert(1)'>`;

test.skipIf(!needs("chromium"))(
  "the HTML report of kv test run loads no other resource, and escapes the strings from the run",
  async () => {
    const fields = { key: HTML_INJECTION, node: HTML_INJECTION, error: HTML_INJECTION };
    // A write from time 1 to 2, then a read from 3 to 4 that finds nothing: a violation for the report to show.
    const operations = [put(HTML_INJECTION, 1, 2, fields), get(undefined, 3, 4, fields)];
    const faults = [{ fault: HTML_INJECTION, what: HTML_INJECTION, begin: 1, end: null }];
    const folder = await mkdtemp(join(tmpdir(), "quorate-browser-"));
    const file = join(folder, "report.html");
    await writeFile(file, reportPage(checkRunFiles({ operations, faults })));
    const browser = await openBrowser();
    try {
      const page = await browser.newPage();
      const events: string[] = [];
      page.on("console", (message) => events.push(message.text()));
      page.on("dialog", (dialog) => events.push(dialog.message()));
      page.on("request", (request) => events.push(request.url()));
      await page.goto(pathToFileURL(file).href);
      // The only event is the request for the report itself.
      expect(events).toEqual([pathToFileURL(file).href]);
      expect(await page.locator("h1").innerText()).toContain("violated");
      expect(await page.locator("img, script").count()).toBe(0);
      const evidence = page.locator("tr", { has: page.locator("i") });
      expect(await evidence.first().innerText()).toContain(HTML_INJECTION);
    } finally {
      await browser.close();
      await rm(folder, { recursive: true });
    }
  },
);
