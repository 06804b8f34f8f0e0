import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { accessibilityViolations, advanceNodeClock, openBrowser } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";
import { startCluster } from "../../support/processes/cluster.ts";

const bucket = "locks";

test.skipIf(!needs("chromium"))(
  "the console refuses to force-release a lock whose holder changed after the dialog opened",
  async () => {
    await using cluster = await startCluster({ nodes: 1 });
    await using client = new KvClient({ endpoints: cluster.urls, timeoutMs: 60_000 });
    await client.admin.putBucket(bucket, { mode: "strong" });
    await using browser = await openBrowser();
    const page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    const press = (name: string) => page.getByRole("button", { name, exact: true }).click();
    const holder = async () => (await client.get("job", { bucket })).text();
    await page.goto(`${cluster.urls[0]}/#/keys/locks/job?pane=lock`);

    await press("Take lock");
    await page.getByLabel("Holder").fill("<b>ada</b>");
    await press("Take");
    await page.getByText("Fencing token").waitFor();
    expect(await holder()).toBe("<b>ada</b>");
    expect(await accessibilityViolations(page)).toEqual([]);

    // While the confirmation dialog is open, the lock passes from ada to grace.
    await press("Force release");
    await client.delete("job", { bucket });
    const next = await client.lock("job", { bucket, value: "grace", ttlSeconds: 600 });
    await press("Release");
    await page.getByText("The lock has another holder now").waitFor();
    expect(await holder()).toBe("grace");
    await press("Cancel");

    await page.getByText(String(next.token)).waitFor();
    await press("Force release");
    // A renewal keeps the fencing token (stored in the content type), so the release still succeeds.
    const contentType = `text/plain; lease=600; token=${next.token}`;
    await client.put("job", "grace", { bucket, contentType, ttlSeconds: 600 });
    await press("Release");
    await page.getByText("Nobody holds this lock.").waitFor();
    expect(await holder()).toBeUndefined();
  },
);

test.skipIf(!needs("chromium"))(
  "the console shows a key's renewed TTL, and warns that a force-release deletes a key that may not be a lock",
  async () => {
    await using cluster = await startCluster({ nodes: 1 });
    await using client = new KvClient({ endpoints: cluster.urls, timeoutMs: 60_000 });
    await client.admin.putBucket(bucket, { mode: "strong" });
    for (const key of ["ended", "renewed"]) await client.put(key, "1", { bucket, ttlSeconds: 600 });
    await using browser = await openBrowser();
    const page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    const row = (key: string) => page.getByRole("listitem").filter({ hasText: key });
    // No key is open, whose change would refresh the whole list.
    await page.goto(`${cluster.urls[0]}/#/keys/locks/`);
    await row("renewed").getByText("TTL").waitFor();

    await client.put("renewed", "1", { bucket, ttlSeconds: 7_200 });
    await client.delete("ended", { bucket });
    // Move the time past the original TTL of 600 s.
    await advanceNodeClock(page, 610_000);
    await row("ended").getByText("expired").waitFor();
    await row("renewed")
      .getByText(/TTL \d/)
      .waitFor();

    // The key was written by a plain put, not by the lock API.
    await page.goto(`${cluster.urls[0]}/#/keys/locks/renewed?pane=lock`);
    await page.getByRole("button", { name: "Force release" }).click();
    expect(await page.getByRole("dialog").innerText()).toMatch(
      /may not be a lock.*deletes the key/s,
    );
  },
);
