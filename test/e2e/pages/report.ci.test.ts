// The HTML report of `kv test run`, in Chromium.
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { reportPage } from "../../../src/test-bench/report/page.ts";
import { openBrowser } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";
import { get, put } from "../../unit/test-bench/checker/support/operations.ts";
import { checkRunFiles, SECOND } from "../../unit/jepsen-like/harness/run-folder.ts";

/** Unescaped, this would close an element, an attribute and a script. */
const HTML_INJECTION = `</td></script><img src="x" onerror='alert(1)'>`;

describe.skipIf(!needs("chromium"))("the HTML report of kv test run", () => {
  let browser: Browser;
  let folder = "";

  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), "quorate-browser-"));
    browser = await openBrowser();
  });
  afterAll(async () => {
    await browser?.close();
    await rm(folder, { recursive: true });
  });

  /** @returns the page, and the requests, dialogs and console messages that it caused */
  async function open(
    run: Parameters<typeof checkRunFiles>[0],
  ): Promise<{ page: Page; events: string[] }> {
    const file = join(folder, "report.html");
    await writeFile(file, reportPage(checkRunFiles(run)));
    const page = await browser.newPage({ viewport: { width: 390, height: 664 } });
    const events: string[] = [];
    page.on("console", (message) => events.push(message.text()));
    page.on("dialog", (dialog) => events.push(dialog.message()));
    page.on("request", (request) => events.push(request.url()));
    await page.goto(pathToFileURL(file).href);
    return { page, events };
  }

  test("loads no other resource, and escapes the strings from the run", async () => {
    const fields = { key: HTML_INJECTION, node: HTML_INJECTION, error: HTML_INJECTION };
    // A write from time 1 to 2, then a read from 3 to 4 that finds nothing: a violation for the report to show.
    const operations = [put(HTML_INJECTION, 1, 2, fields), get(undefined, 3, 4, fields)];
    const faults = [{ fault: HTML_INJECTION, what: HTML_INJECTION, begin: 1, end: null }];
    const { page, events } = await open({ operations, faults });
    // The only event is the request for the report itself.
    expect(events).toEqual([page.url()]);
    expect(await page.locator("h1").innerText()).toContain("violated");
    expect(await page.locator("img, script").count()).toBe(0);
    const evidence = page.locator("tr", { has: page.locator("i") });
    expect(await evidence.first().innerText()).toContain(HTML_INJECTION);
  });

  test("does not claim to list all violations if there may be more", async () => {
    const reads = Array.from({ length: 20 }, (_, at) => get(undefined, 3 + 2 * at, 4 + 2 * at));
    const { page } = await open({ operations: [put("a", 1, 2), ...reads] });
    const account = await page.locator("#regular + p").innerText();
    expect(account).toMatch(/^20 or more found.* list the first 20/);
  });

  test.each([1, 2])(
    "accounts for each of 83 stale reads, and draws none as a success (R=W=%i)",
    async (size) => {
      const sizes = { r: size, w: size };
      const read = (version: string | undefined, at: number) =>
        get(version, at * SECOND, at * SECOND + 1e6, { ...sizes, client: at });
      const operations = [
        put("a", 1 * SECOND, 2 * SECOND, sizes),
        ...Array.from({ length: 83 }, (_, at) => read(undefined, 3 + at)),
        read("a", 90),
      ];
      const faults = [
        { fault: "partition", what: "n1 | n2 n3", begin: 2.5 * SECOND, end: 82.5 * SECOND },
      ];
      const { page } = await open({ operations, faults });
      const account = await page.locator("#regular + p").innerText();
      expect(account).toMatch(
        /^83 found.* 80 during partition, 3 while no fault was active.* the first 20/,
      );
      const dots = (selector: string) =>
        page.getByRole("img", { name: "Latency of get" }).locator(selector).getAttribute("d");
      expect((await dots(".dots.offender"))?.match(/M/g)).toHaveLength(83);
      expect((await dots(".dots:not(.offender)"))?.match(/M/g)).toHaveLength(1);
      expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(390);
    },
  );
});
