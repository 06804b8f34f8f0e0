import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { accessibilityViolations, openBrowser } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { usersFile } from "../users/support.ts";

test.skipIf(!needs("chromium"))("the console compares versions, and restores one", async () => {
  const bucket = "config";
  const tokens = await usersFile();
  await using cluster = await startCluster({
    nodes: 1,
    nodeOptions: { initialUsers: tokens.file },
  });
  const settingsOf = (token: string) => ({ endpoints: cluster.urls, token, timeoutMs: 60_000 });
  await using ada = new KvClient(settingsOf(tokens.ada));
  await using shop = new KvClient(settingsOf(tokens.shop));
  await ada.admin.putBucket(bucket, { historySeconds: 3_600 });
  const settings = { name: "<b>shop</b>", limit: 100, regions: ["eu", "us"] };
  await ada.put("ui", settings, { bucket });
  await shop.put("ui", { ...settings, limit: 0 }, { bucket });
  await using browser = await openBrowser();
  const page = await browser.newPage();
  page.setDefaultTimeout(60_000);
  await page.goto(`${cluster.node("n1").url}/#/keys/config/ui?pane=history`);
  await page.getByLabel("Token").fill(tokens.ada);
  await page.getByRole("button", { name: "Log in" }).click();
  await page.getByRole("cell", { name: "shop" }).waitFor();
  expect(await page.locator("del, ins").allTextContents()).toEqual([
    '-   "limit": 100,',
    '+   "limit": 0,',
  ]);
  expect(await accessibilityViolations(page)).toEqual([]);

  const restore = page.getByRole("dialog").getByRole("button", { name: "Restore" });
  await page.getByRole("button", { name: "Restore" }).click();
  await shop.delete("ui", { bucket });
  await restore.click();
  await page.getByText("Another client has changed this key").waitFor();
  await page.getByRole("button", { name: "Cancel" }).click();
  await page.getByText("deleted", { exact: true }).waitFor();
  await page.getByRole("button", { name: "Restore" }).last().click();
  await restore.click();
  await page.getByText("current", { exact: true }).waitFor();
  expect((await ada.get("ui", { bucket })).json()).toEqual(settings);
});
