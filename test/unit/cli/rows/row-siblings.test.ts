import { describe, expect, test } from "vitest";
import { FakeNode, storesValues } from "../../../support/fakes/fake-node.ts";
import { withReadiness } from "../../../support/fakes/fake-rows.ts";
import { storesSiblings } from "../../../support/fakes/fake-siblings.ts";
import { kv } from "../../../support/processes/shell.ts";

describe("exported siblings", () => {
  const key = ["-b", "carts"];
  const valuesOf = (text: string) =>
    (JSON.parse(text) as { siblings: { value: string | null }[] }).siblings.map(
      ({ value }) => value,
    );

  /** Exports a key with three concurrent versions: two values and a delete. */
  async function cart(): Promise<string> {
    await using node = await FakeNode.open(
      withReadiness(storesSiblings({ blindWrites: "sibling" })),
    );
    const env = { KV_ENDPOINTS: node.url, KV_BUCKET: "carts" };
    await kv(["put", "k", "apples"], { env });
    await kv(["del", "k"], { env });
    await kv(["put", "k", "pears"], { env });
    const ran = await kv(["export", "-", "--keys", "-"], { env, stdin: '{"key":"k"}' });
    expect(ran.exitCode).toBe(0);
    return ran.stdout.toString();
  }

  test.for(["overwrite", "sibling", "refuse"] as const)(
    "are restored without duplicates when imported twice (blindWrites=%s)",
    async (blindWrites) => {
      const copy = await cart();
      await using node = await FakeNode.open(withReadiness(storesSiblings({ blindWrites })));
      const env = { KV_ENDPOINTS: node.url };
      const stdin = `${copy}{"bucket":"carts","key":"one","value":"v"}`;
      for (const time of ["first", "second"]) {
        const ran = await kv(["import", "-"], { env, stdin });
        expect(ran, `${time} import`).toMatchObject({ exitCode: 0, stderr: "" });
        const { stdout } = await kv(["get", "k", ...key, "-o", "json"], { env });
        expect(valuesOf(stdout.toString()), `${time} import`).toEqual(["pears", null, "apples"]);
        expect(
          (await kv(["get", "one", ...key], { env })).stdout.toString(),
          `${time} import`,
        ).toBe("v");
      }
    },
  );

  test("are rejected by a single-version bucket, which keeps its existing value", async () => {
    await using node = await FakeNode.open(withReadiness(storesValues()));
    const env = { KV_ENDPOINTS: node.url };
    await kv(["put", "k", "old", ...key], { env });
    const ran = await kv(["import", "-"], { env, stdin: await cart() });
    expect(ran.exitCode).toBe(4);
    expect(ran.stderr).toMatch(/^kv: line 1: .*the row has 3 siblings \[bucket-mode-unfit\]\n$/);
    expect((await kv(["get", "k", ...key], { env })).stdout.toString()).toBe("old");
  });

  test("beyond siblingsMax=2 are rejected, and the error says how many were stored", async () => {
    const limits = { blindWrites: "overwrite", siblingsMax: 2 } as const;
    await using node = await FakeNode.open(withReadiness(storesSiblings(limits)));
    const ran = await kv(["import", "-", "-e", node.url], { stdin: await cart() });
    expect(ran.exitCode).toBe(4);
    expect(ran.stderr).toContain("line 1: ");
    expect(ran.stderr).toContain("2 of 3 siblings are stored; ");
  });
});
