// What the playground tells a user, in Chromium. Its cluster runs in the page, on virtual time. The tests
// share a page, and each begins by opening a scenario or the sandbox.
import type { Server } from "node:http";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { openBrowser } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";
import { servePlayground } from "../../support/playground.ts";

/** The simulated cluster in the page is slow on a busy machine. */
const TIMEOUT_MS = 60_000;

/** Each frame counts as a second, so that few frames are drawn. */
const FAST_FRAMES = `{
  const request = requestAnimationFrame;
  let frames = 0;
  window.requestAnimationFrame = (draw) => request((at) => draw(at + 1000 * ++frames));
}`;

/** From now on, collects the labels of the messages in flight. */
const RECORD_LABELS = `{
  window.labels = new Set();
  const record = () => document.querySelectorAll(".flights .repair-label").forEach((it) => labels.add(it.textContent));
  new MutationObserver(record).observe(document.body, { childList: true, subtree: true });
}`;

describe.skipIf(!needs("chromium"))("the playground", () => {
  let server: Server;
  let url = "";
  let browser: Browser;
  let page: Page;

  beforeAll(async () => {
    ({ server, url } = await servePlayground());
    browser = await openBrowser();
    page = await browser.newPage({ viewport: { width: 390, height: 664 } });
    page.setDefaultTimeout(TIMEOUT_MS);
    await page.addInitScript(FAST_FRAMES);
    await page.goto(url);
    await page.getByLabel("Speed").selectOption("16×");
  });
  afterAll(async () => {
    await browser?.close();
    server.closeAllConnections();
    server.close();
  });

  const idle = (): Promise<void> =>
    page.locator(".player[aria-busy=false] .moment", { hasText: "idle" }).waitFor();
  /** Presses each button, and waits until the cluster is idle again. */
  const play = async (...names: readonly string[]): Promise<void> => {
    for (const name of names) {
      await page.getByRole("button", { name }).first().press("Enter");
      await idle();
    }
  };
  const chooseMode = async (mode: string): Promise<void> => {
    await page.getByRole("radio", { name: mode }).click();
    await idle();
  };
  const chooseSizes = async (size: string): Promise<void> => {
    await page.getByLabel("R, replicas").selectOption(size);
    await page.getByLabel("W, replicas").selectOption(size);
    await idle();
  };
  const result = (): Promise<string> => page.getByRole("region", { name: "Result" }).innerText();
  const log = (): Promise<string> => page.getByRole("log").innerText();
  /** The first scenario, which ends in a stale read at R = W = 1. */
  const playStaleRead = (): Promise<void> => play("A stale read", "Start", "Next", "Next", "Next");

  test("calls a merge of siblings a merge, and reports none of the workload's writes as lost", async () => {
    await play("Sandbox");
    await chooseMode("siblings");
    await play(
      "Write through n1",
      "Write through n3",
      "Read through n2",
      "Write through n2",
      "Read through n1",
    );
    expect(await result()).toMatch(/^Merged/);
    await page.getByRole("button", { name: "Run workload" }).click();
    await page.getByRole("log").getByRole("listitem").nth(30).waitFor();
    await play("Stop workload");
    expect(await page.locator(".sums").innerText()).toMatch(/\b0\s+stale.*\b0\s+lost/s);
    expect(await log()).not.toContain("Guarantee violated");
  });

  test("names background repair and read repair, on the message, at the replica and in the log", async () => {
    await play("Read repair", "Start", "Next");
    expect(await log()).toMatch(/Background repair\. No client was involved.* n3 got A/);
    expect(await log()).not.toContain("Read repair");
    expect(await page.locator(".node .repair-label").allTextContents()).toEqual([
      "background repair",
    ]);
    await play("Next", "Next");
    await page.getByRole("button", { name: "Pause" }).press("Enter");
    await page.getByRole("button", { name: "Read through n2" }).press("Enter");
    // Each step is drawn, but the test could miss one between two polls.
    await page.evaluate(RECORD_LABELS);
    const isLabelled = (): Promise<boolean> => page.evaluate("labels.has('read repair')");
    while (!(await isLabelled()) && !(await log()).includes("n2: read"))
      await page.getByRole("button", { name: "Step", exact: true }).press("Enter");
    expect(await isLabelled()).toBe(true);
    await play("Resume");
    expect(await page.locator(".node .repair-label").allTextContents()).toEqual(["read repair"]);
    expect(await page.locator(".repaired").innerText()).toMatch(
      /^Read repair\..* n3 went from A to B/,
    );
    expect(await result()).toContain("Read repair updated n3 before the read returned");
  });

  test("keeps a scenario's guide across a reload, and shows that R = 1 repairs nothing", async () => {
    const reload = async (): Promise<void> => {
      const guide = page.getByRole("region", { name: "Guide" });
      const before = await guide.innerText();
      await page.reload();
      await page.getByLabel("Speed").selectOption("16×");
      await idle();
      expect(await guide.innerText()).toBe(before);
    };
    await play("Read repair", "Start", "Next", "Next");
    await reload();
    await play("Next", "Next", "Next");
    expect(await result()).toMatch(/^Up to date/);
    await play("Replay with R = 1");
    await reload();
    expect(await result()).toMatch(/^Stale read/);
    expect(await log()).not.toContain("Read repair");
  });

  test("does not count the replicas of a write while they change", async () => {
    await play("A stale read", "Start");
    expect(await page.getByRole("button", { name: "stores A" }).count()).toBe(3);
    expect(await result()).toContain("as soon as W = 1 of 3 replicas had responded");
  });

  test("does not advise the R and W that are in use", async () => {
    await playStaleRead();
    expect(await result()).toMatch(/With R = (2 and )?W = 2/);
    await chooseSizes("2");
    expect(await result()).toMatch(/^Stale read/);
    expect(await result()).not.toContain("W = 2");
  });

  test("keeps R and W when the mode changes, even by way of strong, and after a reload", async () => {
    await play("Sandbox");
    await chooseSizes("1");
    for (const mode of ["siblings", "strong", "lww"]) {
      await chooseMode(mode);
      const size = mode === "strong" ? 2 : 1;
      expect(await page.locator(".caption").innerText()).toBe(
        `${mode} · N = 3, R = ${size}, W = ${size}`,
      );
    }
    await page.reload();
    await page.getByRole("heading", { name: "Sandbox" }).waitFor();
    expect(await page.locator(".caption").innerText()).toBe("lww · N = 3, R = 1, W = 1");
  });

  test("shows the explanation on the screen of a phone", async () => {
    await playStaleRead();
    const box = await page.getByRole("region", { name: "Result" }).boundingBox();
    expect(box?.y).toBeGreaterThan(0);
    expect((box?.y ?? NaN) + (box?.height ?? NaN)).toBeLessThanOrEqual(664);
  });

  test("moves the focus to the new heading when Replay disappears", async () => {
    await playStaleRead();
    await page.getByRole("button", { name: "Replay with" }).press("Enter");
    await page.getByRole("heading", { name: "Replay with R = W = 2" }).waitFor();
    expect(await page.evaluate("document.activeElement.tagName")).toBe("H1");
  });
});
