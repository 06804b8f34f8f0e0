// under-load.alone.test.ts also requires that no request fails, which depends on the machine's speed.
import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { kvMain } from "../../support/build-of.ts";
import {
  needsPreviousReleases,
  PREVIOUS_VERSION,
  previousRelease,
} from "../../support/previous-release/release.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { waitFor } from "../../support/processes/real-kv.ts";
import { kv } from "../../support/processes/shell.ts";
import { untilFinalised } from "../backup/until-final.ts";

const MODES = ["lww", "siblings", "strong"] as const;
const PATIENT = { timeoutMs: 30_000, attemptsMax: 10 };

test.skipIf(!needsPreviousReleases())(
  "every node serves every write while a cluster is upgraded, rolled back, upgraded again and finalised",
  async () => {
    const [previous, current] = [previousRelease().main, kvMain(undefined)];
    let main = previous;
    await using cluster = await startCluster({ nodes: 3, main: () => main });
    await using client = new KvClient({ endpoints: cluster.urls, ...PATIENT });
    await untilFinalised(cluster, client);
    for (const mode of MODES) await client.admin.putBucket(mode, { mode });

    // Each value equals its key.
    const written: { readonly bucket: string; readonly key: string }[] = [];
    const write = async (): Promise<void> => {
      for (const bucket of MODES) {
        const key = `key-${written.length}`;
        await client.put(key, key, { bucket });
        written.push({ bucket, key });
      }
    };
    const expectAllWrites = async (): Promise<void> => {
      for (const url of cluster.urls) {
        await using reader = new KvClient({ endpoints: url, ...PATIENT });
        const read = await Promise.all(
          written.map(({ bucket, key }) => reader.get(key, { bucket })),
        );
        expect(read.map(distinctTexts)).toEqual(written.map(({ key }) => [key]));
        // With all replicas, so that a node of this release needs those of the previous one.
        const own = { bucket: "lww", prefix: "key-", r: "all" } as const;
        expect(await reader.countKeys(own)).toBe(written.length / MODES.length);
      }
    };

    const expectOneEffect = await keyedWrites(cluster.urls);

    for (main of [current, previous, current]) {
      for (const node of Object.values(cluster.nodes)) {
        await node.stop();
        await write();
        await cluster.recoverNodes();
        const { members } = await client.admin.cluster(node.url);
        const { release } = members.find(({ id }) => id === node.id) ?? {};
        expect(release === PREVIOUS_VERSION).toBe(main === previous);
        await expectAllWrites();
        await expectOneEffect();
      }
    }
    await waitFor("the upgrade to be finalised", async () => {
      const { exitCode } = await kv(["upgrade", "finalise", "--yes", "-e", cluster.urls.join()]);
      return exitCode === 0 || undefined;
    });
    await write();
    await expectAllWrites();
    await expectOneEffect({ isEscaped: true });
  },
);

interface Spelling {
  readonly isEscaped?: boolean;
}

/** Sends each kind of write with an Idempotency-Key. @returns a function that repeats them through the next node */
async function keyedWrites(
  urls: readonly string[],
): Promise<(spelling?: Spelling) => Promise<void>> {
  const body = (key: string): string =>
    JSON.stringify({ operations: [{ op: "increment", bucket: "strong", key }] });
  const requests = [
    ...MODES.map((bucket) => ["PUT", `/v1/kv/${bucket}/keyed:put?`, "v"]),
    ["POST", "/v1/kv/strong/keyed:counter?increment=1&"],
    ["POST", "/v1/batch?", body("keyed:batch")],
    ["POST", "/v1/transaction?", body("keyed:transaction")],
  ];
  let rounds = 0;
  const etags = ({ isEscaped }: Spelling = {}): Promise<unknown[]> => {
    const url = urls[rounds++ % urls.length];
    const headers = { "Idempotency-Key": "upgrade" };
    const etagOf = async ([method = "", plain = "", sent]: readonly string[]) => {
      const path = isEscaped === true ? plain.replace(":", "%3A") : plain;
      const response = await fetch(`${url}${path}timeout=20000`, {
        method,
        headers,
        body: sent ?? null,
      });
      const text = await response.text();
      const etag = response.headers.get("ETag") ?? /"etag":"(.*?)",/.exec(text)?.[1];
      return response.ok ? etag : undefined;
    };
    return Promise.all(requests.map((request) => waitFor("a keyed write", () => etagOf(request))));
  };
  const first = await etags();
  return async (spelling) => expect(await etags(spelling)).toEqual(first);
}

/** A retried write may leave two equal siblings. */
function distinctTexts(reading: Awaited<ReturnType<KvClient["get"]>>): readonly unknown[] {
  const versions = reading.kind === "siblings" ? reading.siblings : [reading];
  return [...new Set(versions.map((version) => version.text()))];
}
