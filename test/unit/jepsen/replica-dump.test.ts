import { join } from "node:path";
import { Level } from "level";
import { beforeEach, describe, expect, test } from "vitest";
import { parsePeers } from "../../../src/core/config/config.ts";
import type { HlcTimestamp } from "../../../src/core/hlc.ts";
import { Layout } from "../../../src/core/layout/layout.ts";
import { partitionOfRecordKey } from "../../../src/core/record-key.ts";
import { ballotAfter, ballotOf, NO_BALLOT } from "../../../src/core/version/strong/ballot.ts";
import type { KvRecord } from "../../../src/core/version/record.ts";
import { encodeStrong } from "../../../src/core/version/strong/strong-record.ts";
import type { RegisterState } from "../../../src/core/version/strong/strong-record.ts";
import { dumpReplica, withoutAbsent } from "../../jepsen-like/harness/replica-dump.ts";
import { ACTOR, addressOf, writeOf } from "../node/support.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const IDS = ["n1", "n2", "n3", "n4", "n5"];
const LAYOUT = new Layout({
  number: 1,
  members: parsePeers(IDS.map((id, i) => `${id}=127.0.0.1:${7180 + i}`).join(",")),
});
const DUMPED = { bucket: "default", keys: ["k", "never"], n: 3, layout: LAYOUT };

let folder = "";
beforeEach(async () => {
  folder = temporaryFolder();
  // One replica has the key; to the others, and to nodes that are none, it never came.
  const { record } = writeOf("k", "0.1\n");
  for (const id of IDS) await leave(id, id === replicasOf("k")[0] ? record : undefined);
});

/** What the database of the node holds of "k". */
async function leave(id: string, record: KvRecord | undefined): Promise<void> {
  const level = new Level<Uint8Array, Uint8Array>(join(folder, id), {
    keyEncoding: "buffer",
    valueEncoding: "buffer",
  });
  await level.open();
  if (record !== undefined) await level.put(addressOf("k"), record.bytes);
  await level.close();
}

function replicasOf(key: string): readonly string[] {
  return LAYOUT.preferenceList(partitionOfRecordKey(addressOf(key)), 3);
}

describe("what five nodes hold of a key with three replicas", () => {
  test("is nothing at the two that are none of them, and an absent record where one is missing", async () => {
    const states = await Promise.all(IDS.map((id) => dumpReplica(id, join(folder, id), DUMPED)));
    const [holder = "", ...lacking] = replicasOf("k");
    const digests = new Map<string, unknown>(lacking.map((id) => [id, "absent"]));
    digests.set(holder, expect.stringMatching(/^[0-9a-f]{16}$/));
    const told = withoutAbsent(states).map(({ node, records }) => [node, records.get("k")?.digest]);
    expect(told).toEqual(IDS.map((id) => [id, digests.get(id)]));
    expect(withoutAbsent(states).some(({ records }) => records.has("never"))).toBe(false);
  });
});

describe("what three nodes hold of a strong register", () => {
  const { record: held } = writeOf("k", "0.1\n");
  const accepted = ballotOf({ stamp: 1 as HlcTimestamp, actor: ACTOR });
  const promised = ballotAfter(accepted);
  const decided = { promised, accepted, held };

  async function digestsOf(...states: readonly RegisterState[]): Promise<readonly unknown[]> {
    const ids = replicasOf("k");
    for (const [i, state] of states.entries()) {
      await leave(ids[i] ?? "", encodeStrong(addressOf("k"), state));
    }
    const dumps = await Promise.all(ids.map((id) => dumpReplica(id, join(folder, id), DUMPED)));
    return withoutAbsent(dumps).map(({ records }) => records.get("k")?.digest);
  }

  test("is equal whatever they have promised since", async () => {
    const asked = { ...decided, promised: ballotAfter(promised) };
    expect(new Set(await digestsOf(decided, decided, asked)).size).toBe(1);
  });

  test("differs where one has accepted another proposal", async () => {
    const behind = { ...decided, accepted: promised };
    expect(new Set(await digestsOf(decided, decided, behind)).size).toBe(2);
  });

  test("is absent where one has promised and accepted nothing, and no key at all if all have", async () => {
    const empty = { promised, accepted: NO_BALLOT, held: undefined };
    expect((await digestsOf(decided, decided, empty))[2]).toBe("absent");
    expect(await digestsOf(empty, empty, empty)).toEqual([undefined, undefined, undefined]);
  });
});
