import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { extname, join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { barriersOn, openBrowser } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";
import { PROJECT } from "../../support/project.ts";

const TYPES: Readonly<Record<string, string>> = {
  ".css": "text/css",
  ".html": "text/html",
  ".js": "text/javascript",
  ".svg": "image/svg+xml",
};
/** As strict as a node is, and stricter: nothing may be asked for by script. */
const POLICY = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'";
/** On a busy machine the cluster in the page has little of it. */
const PATIENCE_MS = 120_000;

describe.skipIf(!needs("chromium"))("the playground on any web server", () => {
  let server: Server;
  let browser: Browser;
  let page: Page;
  let url = "";
  /** What the page asked for, and what it complained about. */
  const asked: string[] = [];
  const complaints: string[] = [];

  beforeAll(async () => {
    server = createServer((request, answer) => {
      const name = (request.url ?? "").replace("/some/folder/", "") || "index.html";
      readFile(join(PROJECT, "dist/playground", name)).then(
        (body) => {
          const type = TYPES[extname(name)] ?? "text/plain";
          answer.writeHead(200, { "content-type": type, "content-security-policy": POLICY });
          answer.end(body);
        },
        () => answer.writeHead(404).end(),
      );
    });
    await new Promise<void>((resolve) => {
      server.listen(0, "127.0.0.1", resolve);
    });
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/some/folder/`;
    browser = await openBrowser();
  });
  beforeEach(async () => {
    asked.length = 0;
    complaints.length = 0;
    page = await browser.newPage();
    page.setDefaultTimeout(PATIENCE_MS);
    page.on("request", (request) => asked.push(request.url()));
    page.on("pageerror", (error) => complaints.push(error.message));
    page.on("console", (message) => {
      if (message.type() === "error") complaints.push(message.text());
    });
  });
  afterEach(() => page.close());
  afterAll(async () => {
    await browser.close();
    server.closeAllConnections();
    server.close();
  });

  const press = (name: string | RegExp): Promise<void> =>
    page.getByRole("button", { name }).click();
  const verdict = (title: string): Promise<void> =>
    page.getByRole("heading", { name: title, exact: true }).waitFor();

  const open = async (address: string): Promise<void> => {
    await page.goto(address);
    await page.getByLabel("Speed").selectOption("4×");
  };

  /** The page met no error, and asked nobody but its own folder for anything. */
  const expectQuiet = (): void => {
    expect(complaints).toEqual([]);
    expect(asked.filter((address) => !address.startsWith(url))).toEqual([]);
  };

  it("tells its first story, and the same with another choice", async () => {
    await open(url);
    await press("Start");
    await press("Next");
    await press("Next");
    await press("Next");
    await verdict("Stale read");
    await press("Replay with R = W = 2");
    await verdict("Up to date");
    expectQuiet();
  });

  it("goes on as often as somebody presses who does not wait", async () => {
    await open(url);
    await page.getByRole("button", { name: "Start" }).waitFor();
    await page.evaluate(
      "for (let pressed = 0; pressed < 4; pressed += 1) document.querySelector('.guide .primary').click()",
    );
    await verdict("Stale read");
    expectQuiet();
  });

  it("leads by its link to the same picture", async () => {
    await open(`${url}#story=carts`);
    await press("Add to the cart through n1");
    await press("Add to the cart through n2");
    await page.getByText("idle").waitFor();
    await press("Copy link");
    const [link, told] = [page.url(), await page.getByRole("log").textContent()];
    await page.goto("about:blank");
    await page.goto(link);
    await page.getByText("A recorded run").waitFor();
    await page.getByText("idle").waitFor();
    expect(await page.getByRole("log").textContent()).toBe(told);
    expect(page.url()).toBe(link);
    expectQuiet();
  });

  it("has nothing that keeps anybody out", async () => {
    await page.goto(url);
    await page.getByRole("button", { name: "n2 stores nothing" }).press("Enter");
    await page.getByRole("button", { name: "Disconnect from n3" }).waitFor();
    const found = await barriersOn(page);
    expect(found).toEqual([]);
  });
});
