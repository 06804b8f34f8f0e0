import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { accessibilityViolations, openBrowser } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { exitWith, kvAt, printed, statusOf } from "./support.ts";

const cluster = await startCluster({ nodes: 1, nodeOptions: { drainNoticeMs: "0" } });
const n1 = cluster.node("n1");
let ada = "";
afterAll(() => cluster.stop());
beforeAll(async () => {
  ada = await printed(kv(["user", "add", "ada", "--role", "operator", "--enable", "-e", n1.url]));
});

test("a token is printed although the response to its change is lost", async () => {
  let changes = 0;
  await using lossy = createServer((incoming, outgoing) => {
    const { method, headers, url = "" } = incoming;
    const isLost = method === "PUT" && changes++ % 2 === 0;
    const forwarded = request(`${n1.url}${url}`, { method, headers, agent: false }, (response) => {
      if (isLost) response.resume().once("end", () => outgoing.destroy());
      else response.pipe(outgoing.writeHead(response.statusCode ?? 500, response.headers));
    });
    incoming.pipe(forwarded);
  }).listen(0, "127.0.0.1");
  await once(lossy, "listening");
  const endpoint = { url: `http://127.0.0.1:${(lossy.address() as AddressInfo).port}` };
  const first = await printed(kvAt(endpoint, ada)("user add grace --role operator"));
  // This retry carries the token that the first attempt has revoked.
  const renewal = await kvAt(endpoint, first)("user set grace --new-token");
  expect(renewal.stderr).toContain("keep the printed token");
  expect(await statusOf(n1, renewal.stdout.toString().trim(), "/v1/users")).toBe(200);
  expect(changes).toBe(4);
});

test("a restore and a mirror stop if they would copy protected keys into an open cluster", async () => {
  const folder = temporaryFolder();
  const [backup, mirrorTokens] = [join(folder, "backup"), join(folder, "tokens.json")];
  await writeFile(mirrorTokens, JSON.stringify({ peers: [{ urls: [n1.url], token: ada }] }));
  await using open = await startCluster({
    nodes: 1,
    nodeOptions: { drainNoticeMs: "0", mirrorTokens },
  });
  const [here, there] = [kvAt(n1, ada), kvAt(open.node("n1"))];
  await printed(here(`backup create ${backup}`));
  expect(await there(`backup restore ${backup}`)).toMatchObject(exitWith(4, "cluster had users"));
  expect((await here(`backup restore ${backup}`)).stderr).not.toContain("had users");
  await printed(here(`mirror add default --to ${open.urls.join()}`));
  const add = `mirror add default --from ${n1.url}`;
  expect(await there(add)).toMatchObject(exitWith(4, "add --allow-anonymous"));
  expect((await there("mirror status default")).exitCode).toBe(3);
  await printed(there(`${add} --allow-anonymous`));
  expect((await there("status")).stdout.toString()).toContain("no users of its own");
});

test("a reader's backup of a strong bucket is partial, unless split transactions are accepted", async () => {
  const backup = join(temporaryFolder(), "backup");
  await printed(kvAt(n1, ada)("bucket create bank --mode strong"));
  const reader = kvAt(
    n1,
    await printed(kvAt(n1, ada)("user add archive --role reader --all-buckets")),
  );
  const warned = exitWith(0, "parts of transactions: keeping them whole needs the role operator");
  expect(await reader(`backup create ${backup}-partial --no-users`)).toMatchObject(
    exitWith(9, "lacks whole transactions"),
  );
  expect(
    await reader(`backup create ${backup} -q --no-users --allow-split-transactions`),
  ).toMatchObject(warned);
  expect(await kvAt(n1, ada)(`backup restore ${backup} --only bank`)).toMatchObject(warned);
  await printed(kvAt(n1, ada)("user rm archive"));
});

test.skipIf(!needs("chromium"))("the console lists the users", async () => {
  await printed(
    kvAt(n1, ada)("user add shop --role writer --buckets carts,orders --requests-per-second 500"),
  );
  await using browser = await openBrowser();
  const page = await browser.newPage({ extraHTTPHeaders: { authorization: `Bearer ${ada}` } });
  page.setDefaultTimeout(60_000);
  await page.goto(`${n1.url}/#/cluster`);
  await page.getByRole("link", { name: "Users" }).click();
  await page.getByRole("row", { name: "shop writer write:carts write:orders token 500" }).waitFor();
  expect(await accessibilityViolations(page)).toEqual([]);
});
