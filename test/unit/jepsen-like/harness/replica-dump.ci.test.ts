// After a fault-injection run, each node's database is dumped so that the checkers can compare the replicas.
import { join } from "node:path";
import { Level } from "level";
import { beforeEach, describe, expect, test } from "vitest";
import { parsePeers } from "../../../../src/core/config/config.ts";
import type { HlcTimestamp } from "../../../../src/core/hlc.ts";
import { Layout } from "../../../../src/core/layout/layout.ts";
import { partitionOfRecordKey } from "../../../../src/core/record-key.ts";
import { ballotAfter, ballotOf, NO_BALLOT } from "../../../../src/core/version/strong/ballot.ts";
import type { KvRecord } from "../../../../src/core/version/record.ts";
import {
  encodeStrong,
  type RegisterState,
} from "../../../../src/core/version/strong/strong-record.ts";
import { dumpReplica, withoutAbsent } from "../../../jepsen-like/harness/replica-dump.ts";
import { ACTOR, storageKeyOf, writeOf } from "../../node/support.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

const IDS = ["n1", "n2", "n3", "n4", "n5"];
const LAYOUT = new Layout({
  number: 1,
  members: parsePeers(IDS.map((id, i) => `${id}=127.0.0.1:${7180 + i}`).join(",")),
});
const DUMP_OPTIONS = { bucket: "default", keys: ["k", "never"], n: 3, layout: LAYOUT };

let folder = "";
beforeEach(async () => {
  folder = temporaryFolder();
  // Only the first replica has the key.
  const { record } = writeOf("k", "0.1\n");
  for (const id of IDS) await writeDatabase(id, id === replicasOf("k")[0] ? record : undefined);
});

/** Creates the node's database, with this record for the key "k". */
async function writeDatabase(id: string, record: KvRecord | undefined): Promise<void> {
  const level = new Level<Uint8Array, Uint8Array>(join(folder, id), {
    keyEncoding: "buffer",
    valueEncoding: "buffer",
  });
  await level.open();
  if (record !== undefined) await level.put(storageKeyOf("k"), record.bytes);
  await level.close();
}

function replicasOf(key: string): readonly string[] {
  return LAYOUT.preferenceList(partitionOfRecordKey(storageKeyOf(key)), 3);
}

describe("the database dump of five nodes with N=3", () => {
  test("marks a key as absent on replicas that lack it, and omits it on non-replicas", async () => {
    const states = await Promise.all(
      IDS.map((id) => dumpReplica(id, join(folder, id), DUMP_OPTIONS)),
    );
    const [holder = "", ...lacking] = replicasOf("k");
    const digests = new Map<string, unknown>(lacking.map((id) => [id, "absent"]));
    digests.set(holder, expect.stringMatching(/^[0-9a-f]{16}$/));
    // `withoutAbsent` drops the keys that no replica stores.
    const dumped = withoutAbsent(states).map(({ node, records }) => [
      node,
      records.get("k")?.digest,
    ]);
    expect(dumped).toEqual(IDS.map((id) => [id, digests.get(id)]));
    expect(withoutAbsent(states).some(({ records }) => records.has("never"))).toBe(false);
  });
});

describe("the dumped digest of a key's Paxos state", () => {
  const { record: registerValue } = writeOf("k", "0.1\n");
  const accepted = ballotOf({ timestamp: 1 as HlcTimestamp, actor: ACTOR });
  const promised = ballotAfter(accepted);
  // The highest promised ballot, the accepted ballot, and the record that was accepted with it.
  const decided = { intents: [], promised, accepted, registerValue };

  async function digestsOf(...states: readonly RegisterState[]): Promise<readonly unknown[]> {
    const ids = replicasOf("k");
    for (const [i, state] of states.entries()) {
      await writeDatabase(ids[i] ?? "", encodeStrong(storageKeyOf("k"), state));
    }
    const dumps = await Promise.all(
      ids.map((id) => dumpReplica(id, join(folder, id), DUMP_OPTIONS)),
    );
    return withoutAbsent(dumps).map(({ records }) => records.get("k")?.digest);
  }

  test("does not depend on the promised ballot", async () => {
    const promisedHigher = { ...decided, promised: ballotAfter(promised) };
    expect(new Set(await digestsOf(decided, decided, promisedHigher)).size).toBe(1);
  });

  test("differs if a replica has accepted a different ballot", async () => {
    const acceptedHigher = { ...decided, accepted: promised };
    expect(new Set(await digestsOf(decided, decided, acceptedHigher)).size).toBe(2);
  });

  test("is 'absent' on a replica that has accepted nothing, and omitted if none has accepted anything", async () => {
    const empty = { intents: [], promised, accepted: NO_BALLOT, registerValue: undefined };
    expect((await digestsOf(decided, decided, empty))[2]).toBe("absent");
    expect(await digestsOf(empty, empty, empty)).toEqual([undefined, undefined, undefined]);
  });
});
