// Siblings are concurrent versions of a key. `blindWrites` is what a bucket does with a write that
// has no causal context. Exit code 4 is a conflict.
// `withReadiness` adds /readyz and batch support to a fake node.
import { describe, expect, test } from "vitest";
import { FakeNode, storesValues } from "../../../support/fakes/fake-node.ts";
import { withReadiness } from "../../../support/fakes/fake-rows.ts";
import { storesSiblings } from "../../../support/fakes/fake-siblings.ts";
import { kv } from "../../../support/processes/shell.ts";

describe("exported siblings", () => {
  const bucketFlag = ["-b", "carts"];
  const valuesOf = (text: string) =>
    (JSON.parse(text) as { siblings: { value: string | null }[] }).siblings.map(
      ({ value }) => value,
    );

  /** Exports a key with two concurrent values, and adds a concurrent delete, which earlier releases exported too. */
  async function exportSiblings(): Promise<string> {
    await using node = await FakeNode.open(
      withReadiness(storesSiblings({ blindWrites: "sibling" })),
    );
    const env = { KV_ENDPOINTS: node.url, KV_BUCKET: "carts" };
    await kv(["put", "k", "apples"], { env });
    await kv(["put", "k", "pears"], { env });
    const result = await kv(["export", "-", "--keys", "-"], { env, stdin: '{"key":"k"}' });
    expect(result.exitCode).toBe(0);
    return result.stdout.toString().replace("},{", '},{"value":null},{');
  }

  test.for(["overwrite", "sibling", "refuse"] as const)(
    "are restored without duplicates when imported twice (blindWrites=%s)",
    async (blindWrites) => {
      const copy = await exportSiblings();
      await using node = await FakeNode.open(withReadiness(storesSiblings({ blindWrites })));
      const env = { KV_ENDPOINTS: node.url };
      const stdin = `${copy}{"bucket":"carts","key":"one","value":"v","ttl":null}`;
      for (const time of ["first", "second"]) {
        const result = await kv(["import", "-"], { env, stdin });
        expect(result, `${time} import`).toMatchObject({ exitCode: 0, stderr: "" });
        const { stdout } = await kv(["get", "k", ...bucketFlag, "-o", "json"], { env });
        expect(valuesOf(stdout.toString()), `${time} import`).toEqual(["pears", "apples"]);
        expect(
          (await kv(["get", "one", ...bucketFlag], { env })).stdout.toString(),
          `${time} import`,
        ).toBe("v");
      }
    },
  );

  test("are rejected by a single-version bucket, which keeps its existing value", async () => {
    await using node = await FakeNode.open(withReadiness(storesValues()));
    const env = { KV_ENDPOINTS: node.url };
    await kv(["put", "k", "old", ...bucketFlag], { env });
    const result = await kv(["import", "-", "--existing", "replace"], {
      env,
      stdin: await exportSiblings(),
    });
    expect(result.exitCode).toBe(4);
    expect(result.stderr).toMatch(/^kv: line 1: .*the row has 3 siblings \[bucket-mode-unfit\]\n$/);
    expect((await kv(["get", "k", ...bucketFlag], { env })).stdout.toString()).toBe("old");
  });

  test("are imported only up to the bucket's siblingsMax, and the error says how many were stored", async () => {
    const limits = { blindWrites: "overwrite", siblingsMax: 2 } as const;
    await using node = await FakeNode.open(withReadiness(storesSiblings(limits)));
    const result = await kv(["import", "-", "-e", node.url], { stdin: await exportSiblings() });
    expect(result.exitCode).toBe(4);
    expect(result.stderr).toContain("line 1: ");
    expect(result.stderr).toContain("2 of 3 siblings are stored; ");
  });
});
