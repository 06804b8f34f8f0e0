// `kv key`, against a fake node that serves `?explain`: what each replica stores for a key. A dot identifies a version.
// Exit codes: 2 usage error, 3 not found, 5 unavailable, 9 check failed.
// The output labels versions A, B, …, newest first. `kv key repair` requests an explanation before and after its read.
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { describe, expect, test } from "vitest";
import type { KeyExplanation } from "../../../../src/client/client.ts";
import type {
  ExplainedReplica,
  ExplainedVersion,
} from "../../../../src/client/responses/key-explanation.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey } from "../../../../src/core/ids.ts";
import { keyHash, recordKey } from "../../../../src/core/record-key.ts";
import { FakeNode, found, problem, type Behaviour } from "../../../support/fakes/fake-node.ts";
import { kv } from "../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

const VERSION: ExplainedVersion = {
  dot: "aa-new",
  time: "2026-11-25T04:00:01.000Z",
  counter: 7,
  writeId: "w2",
  tombstone: false,
  valueBytes: 2_048,
  contentType: "text/plain",
  contentEncoding: null,
  expiresAt: null,
  expiredBy: [],
};
const OLD: ExplainedVersion = {
  ...VERSION,
  dot: "bb-old",
  time: "2026-11-25T04:00:00.000Z",
  counter: 0,
  writeId: "w1",
  tombstone: true,
  valueBytes: null,
  contentType: null,
};

function replicaWith(
  node: string,
  fields: Partial<ExplainedReplica>,
  ...versions: ExplainedVersion[]
) {
  return {
    node,
    answer: "ok",
    reason: null,
    clock: "2026-11-25T04:00:09.000Z",
    relation: "equal",
    inSync: true,
    record: { bytes: 2_100, digest: `d-${versions[0]?.dot}`, recentWrites: 1, versions },
    ...fields,
  };
}

const UNREACHABLE = {
  answer: "refused",
  reason: "not-sent",
  clock: null,
  relation: null,
  record: null,
};
const BEHIND = { relation: "behind", inSync: false };
const IN_SYNC = ["n1", "n2", "n3"].map((node) => replicaWith(node, {}, VERSION));
const N2_BEHIND = IN_SYNC.map((it) => (it.node === "n2" ? replicaWith("n2", BEHIND, OLD) : it));

function explanation(
  replicas: readonly ExplainedReplica[],
  fields: Partial<KeyExplanation> = {},
): KeyExplanation {
  return {
    node: "n1",
    partition: 17,
    epoch: 1,
    epochHash: "89abcdef",
    mode: "lww",
    n: 3,
    r: 2,
    w: 2,
    readRepair: "blocking",
    preferenceList: replicas.map(({ node, answer }) => ({
      node,
      zone: node === "n1" ? null : "east",
      peerAddress: `10.0.0.${node.slice(1)}:7180`,
      state: answer === "ok" ? "connected" : "unreachable",
      reason: answer === "ok" ? null : "connect ECONNREFUSED",
    })),
    clock: "2026-11-25T04:00:09.000Z",
    newest: [VERSION.dot],
    replicas,
    reads: [],
    ...fields,
  };
}

/** Responds to ?explain with these explanations in order, repeating the last, and to reads with a value. */
function respondsWith(...explained: readonly KeyExplanation[]): Behaviour {
  let explanations = 0;
  return ({ query }) => {
    if (!query.has("explain")) return found("v");
    const body = explained[Math.min(explanations, explained.length - 1)];
    explanations += 1;
    return { status: 200, body: JSON.stringify(body) };
  };
}

/** The lines of stdout. */
function lines(result: { readonly stdout: Buffer }): readonly string[] {
  return result.stdout.toString().split("\n");
}

describe("kv key inspect", () => {
  test("prints one row per replica, the versions, and what a read would return at each R", async () => {
    const reads = [
      {
        r: 1,
        results: [
          { outcome: "found", versions: ["aa-new"], repairs: false, from: [["n1"]] },
          { outcome: "deleted", versions: ["bb-old"], repairs: false, from: [["n2"]] },
        ],
      },
      {
        r: 2,
        results: [{ outcome: "found", versions: ["aa-new"], repairs: true, from: [["n1", "n2"]] }],
      },
      {
        r: 3,
        results: [{ outcome: "read-unavailable", versions: [], repairs: false, from: [] }],
      },
    ];
    const replicas = [
      replicaWith("n1", {}, VERSION),
      replicaWith("n2", BEHIND, OLD),
      { ...replicaWith("n3", UNREACHABLE), inSync: false },
    ];
    await using node = await FakeNode.open(respondsWith(explanation(replicas, { reads })));
    const result = await kv(["key", "inspect", "k"], { env: { KV_ENDPOINTS: node.url } });
    expect(result.exitCode).toBe(0);
    expect(lines(result)).toEqual([
      "'k' in bucket default: partition 17, epoch 1, lww, N=3 R=2 W=2, as seen by n1",
      "",
      "   REPLICA  ZONE  ADDRESS        HOLDS  RELATION           SIZE     DIGEST    REMEMBERS",
      "*  n1       -     10.0.0.1:7180  A      equal              2.1 KiB  d-aa-new  1 write",
      "   n2       east  10.0.0.2:7180  B      behind             2.1 KiB  d-bb-old  1 write",
      "   n3       east  10.0.0.3:7180  ?      cannot be reached  -        -         -",
      "",
      "A  newest: value, 2.0 KiB, text/plain, written 2026-11-25T04:00:01.000Z +7",
      "   dot aa-new, write id w2",
      "B  older: deleted, written 2026-11-25T04:00:00.000Z +0",
      "   dot bb-old, write id w1",
      "",
      "READ  RETURNS                 WHEN THESE RESPOND",
      "R=1   A                       n1",
      "      404, B is a delete      n2",
      "R=2   A                       n1+n2               writes back",
      "R=3   error read-unavailable  too few respond",
      "",
      "! n3 was not queried: there is no connection to it (connect ECONNREFUSED)",
      "  Start n3, or check the network; `kv status` shows which nodes cannot reach each other.",
      "",
      "! n2 is behind",
      "  The next read that notices this repairs it. To repair it now: kv key repair k",
      "",
    ]);
  });

  test("is coloured on a terminal only", async () => {
    await using node = await FakeNode.open(respondsWith(explanation(N2_BEHIND)));
    const argv = ["key", "inspect", "k", "-e", node.url];
    const plain = (await kv(argv)).stdout.toString();
    const coloured = (await kv(argv, { terminal: true })).stdout.toString();
    expect(plain).not.toContain("\u001b");
    // Up-to-date replicas are green, stale ones yellow.
    expect(coloured).toContain("\u001b[32m*  n1 ");
    expect(coloured).toContain("\u001b[33m   n2 ");
    expect(stripVTControlCharacters(coloured)).toBe(plain);
    expect((await kv([...argv, "--no-color"], { terminal: true })).stdout.toString()).toBe(plain);
  });

  test("-o json prints the node's response plus the bucket and key", async () => {
    const explained = explanation(IN_SYNC);
    await using node = await FakeNode.open(respondsWith(explained));
    const result = await kv(["key", "inspect", "k", "-b", "b.1", "-o", "json", "-e", node.url]);
    expect(JSON.parse(result.stdout.toString())).toEqual({
      bucket: "b.1",
      key: "k",
      keyEncoding: "utf8",
      ...explained,
    });
    // "aw" is the key "k" in base64url.
    expect(node.requests.map(({ path }) => path)).toEqual(["/v1/kv64/b.1/aw"]);
  });

  test("suggests a repair command with the right quoting, bucket and connection flags", async () => {
    await using node = await FakeNode.open(respondsWith(explanation(N2_BEHIND)));
    const env = { KV_ENDPOINTS: node.url, KV_BUCKET: "carts" };
    const adviceOf = async (...argv: readonly string[]): Promise<string | undefined> =>
      lines(await kv(["key", "inspect", ...argv], { env }))
        .find((line) => line.includes("To repair it now: "))
        ?.split("To repair it now: ")[1];
    expect(await adviceOf("it's", "-b", "b.1")).toBe(`kv key repair -b b.1 'it'\\''s'`);
    expect(await adviceOf("--", "-r")).toBe("kv key repair -- -r");
    expect(await adviceOf("k", "-b", "default")).toBe("kv key repair -b default k");
    expect(await adviceOf("k", "-e", node.url)).toBe(`kv key repair -e ${node.url} k`);
    const folder = temporaryFolder();
    const token = join(folder, "token");
    await writeFile(token, "secret");
    expect(await adviceOf("k", "--token-file", token)).toBe(
      `kv key repair --token-file ${token} k`,
    );
    expect(await adviceOf("AP8", "--key-encoding", "base64url")).toBe(
      "kv key repair --key-encoding base64url AP8",
    );
  });

  test.each([
    // For n1 and n2: the clocks by which that replica's copy has expired. n1 is the coordinator.
    [[[], []], "expires 2026-11-25T04:00:05.000Z"],
    [
      [
        ["replica", "coordinator"],
        ["replica", "coordinator"],
      ],
      "expired 2026-11-25T04:00:05.000Z",
    ],
    [[[], ["replica"]], "expires 2026-11-25T04:00:05.000Z but has expired by the clock of n2"],
    [
      [["coordinator"], ["coordinator"]],
      "expires 2026-11-25T04:00:05.000Z but has expired by the clock of n1",
    ],
  ])(
    "for two replicas whose copies have expired by the clocks %j, prints '%s'",
    async (expiredByReplica, text) => {
      const replicas = expiredByReplica.map((expiredBy, i) =>
        replicaWith(
          `n${i + 1}`,
          {},
          { ...VERSION, expiresAt: "2026-11-25T04:00:05.000Z", expiredBy },
        ),
      );
      await using node = await FakeNode.open(respondsWith(explanation(replicas, { n: 2 })));
      const result = await kv(["key", "inspect", "k", "-e", node.url]);
      expect(result.stdout.toString()).toContain(`text/plain, ${text}, written`);
    },
  );

  test("advises connecting to a node directly if the endpoint is a proxy", async () => {
    await using proxy = await FakeNode.open(() => problem("route-not-found"));
    const result = await kv(["key", "inspect", "k", "-e", proxy.url]);
    expect(result.exitCode).toBe(2);
    expect(result.stderr).toContain("pass the client port of a node with -e");
  });

  test("fails on an invalid response, and exits with 3 for an unknown bucket", async () => {
    await using otherServer = await FakeNode.open(() => ({ status: 200, body: "{}" }));
    expect((await kv(["key", "inspect", "k", "-e", otherServer.url])).exitCode).not.toBe(0);
    await using node = await FakeNode.open(() => problem("bucket-not-found"));
    expect((await kv(["key", "inspect", "k", "-e", node.url])).exitCode).toBe(3);
  });
});

describe("kv key locate", () => {
  const KEY_HASH = keyHash(recordKey(parseBucketName("default"), parseKey(utf8("k"))));

  test("names the replicas in order, and which cannot be reached", async () => {
    const replicas = [
      { ...replicaWith("n3", UNREACHABLE), inSync: false },
      replicaWith("n1", {}, VERSION),
    ];
    await using node = await FakeNode.open(respondsWith(explanation(replicas)));
    const result = await kv(["key", "locate", "k", "-e", node.url]);
    expect(result.exitCode).toBe(0);
    expect(lines(result)).toEqual([
      "'k' in bucket default: partition 17, epoch 1, lww, N=3 R=2 W=2, as seen by n1",
      "",
      "#  REPLICA  ZONE  ADDRESS        STATE",
      "1  n3       east  10.0.0.3:7180  unreachable: connect ECONNREFUSED",
      "2  n1       -     10.0.0.1:7180  connected",
      "",
      `in logs, this key is ${KEY_HASH}`,
      "",
    ]);
    const json = await kv(["key", "locate", "k", "-o", "json", "-e", node.url]);
    expect(JSON.parse(json.stdout.toString())).toMatchObject({ keyHash: KEY_HASH });
    // Without the second run's request: the first run requested only the placement, not the replicas' records.
    node.requests.pop();
    expect(node.requests.map(({ query }) => query.get("explain"))).toEqual(["placement"]);
  });
});

describe("kv key repair", () => {
  const readQuorumsSent = (node: FakeNode): readonly (string | null)[] =>
    node.requests.filter(({ query }) => !query.has("explain")).map(({ query }) => query.get("r"));

  test("reads from all replicas and shows what changed: exit code 0", async () => {
    await using node = await FakeNode.open(
      respondsWith(explanation(N2_BEHIND), explanation(IN_SYNC)),
    );
    const result = await kv(["key", "repair", "k", "-e", node.url]);
    expect(result.exitCode).toBe(0);
    expect(readQuorumsSent(node)).toEqual(["3"]);
    expect(lines(result).slice(2, 6)).toEqual([
      "REPLICA  HELD  HOLDS  RELATION",
      "n1       A     A      equal",
      "n2       B     A      equal, repaired",
      "n3       A     A      equal",
    ]);
  });

  test.each([
    [
      "siblings",
      { status: 300, headers: { "kv-quorum": "needed=3, acked=3, epoch=1" }, body: "[]" },
    ],
    ["a delete", problem("key-not-found")],
  ])("exits with 0 if the read that triggers the repair returns %s", async (_name, reply) => {
    const explanations = respondsWith(explanation(N2_BEHIND), explanation(IN_SYNC));
    await using node = await FakeNode.open((request) =>
      request.query.has("explain") ? explanations(request) : reply,
    );
    expect((await kv(["key", "repair", "k", "-e", node.url])).exitCode).toBe(0);
  });

  test("exits with 5 if the read that triggers the repair fails", async () => {
    const explanations = respondsWith(explanation(N2_BEHIND));
    await using node = await FakeNode.open((request) =>
      request.query.has("explain")
        ? explanations(request)
        : problem("read-unconfirmed", { retry: "no" }),
    );
    const result = await kv(["key", "repair", "k", "-e", node.url]);
    expect(result.exitCode).toBe(5);
    expect(result.stderr).toContain("[read-unconfirmed]");
  });

  test("-o json prints the repaired replicas and the state before and after", async () => {
    const [before, after] = [explanation(N2_BEHIND), explanation(IN_SYNC)];
    await using node = await FakeNode.open(respondsWith(before, after));
    const result = await kv(["key", "repair", "k", "-o", "json", "-e", node.url]);
    expect(JSON.parse(result.stdout.toString())).toEqual({
      bucket: "default",
      key: "k",
      keyEncoding: "utf8",
      inSync: true,
      changed: ["n2"],
      before,
      after,
    });
  });

  test("waits for a background read repair", async () => {
    const background = { readRepair: "background" };
    const explanations = [N2_BEHIND, N2_BEHIND, IN_SYNC].map((all) => explanation(all, background));
    await using node = await FakeNode.open(respondsWith(...explanations));
    const result = await kv(["key", "repair", "k", "-e", node.url]);
    expect(result.exitCode).toBe(0);
    expect(result.stdout.toString()).toContain("equal, repaired");
  });

  test("repairs a strong bucket with a conditional write whose condition always fails", async () => {
    const strong = { mode: "strong" };
    // n2 has the current value in an older record. The first explanation is for inspect, the other two for repair.
    const older = { bytes: 2_100, digest: "d-elder", recentWrites: 1, versions: [VERSION] };
    const n2 = replicaWith("n2", { inSync: false, record: older });
    const missed = IN_SYNC.map((it) => (it.node === "n2" ? n2 : it));
    const explanations = respondsWith(
      ...[missed, missed, IN_SYNC].map((all) => explanation(all, strong)),
    );
    await using node = await FakeNode.open((request) =>
      request.query.has("explain") ? explanations(request) : problem("condition-unmet"),
    );
    const inspected = await kv(["key", "inspect", "k", "-e", node.url]);
    expect(inspected.stdout.toString()).toContain(
      "! n2 has missed a later proposal of the same value\n",
    );
    expect(inspected.stdout.toString()).toContain("strong, N=3, as seen by n1\n");
    const result = await kv(["key", "repair", "k", "-e", node.url]);
    expect([result.exitCode, result.stderr]).toEqual([0, ""]);
    const write = node.requests.find(({ query }) => !query.has("explain"));
    expect(write).toMatchObject({ method: "PUT", headers: { "if-match": '"none"' } });
  });

  test("exits with 9 if the replicas still differ", async () => {
    await using node = await FakeNode.open(respondsWith(explanation(N2_BEHIND)));
    const result = await kv(["key", "repair", "k", "-e", node.url]);
    expect(result.exitCode).toBe(9);
    expect(result.stdout.toString()).toContain("! n2 is behind");
  });

  test("repairs the other replicas but exits with 9 if one is unreachable", async () => {
    const n3 = { ...replicaWith("n3", UNREACHABLE), inSync: false };
    const explanations = [N2_BEHIND, IN_SYNC].map((all) => explanation([...all.slice(0, 2), n3]));
    await using node = await FakeNode.open(respondsWith(...explanations));
    const result = await kv(["key", "repair", "k", "-e", node.url]);
    expect(result.exitCode).toBe(9);
    expect(readQuorumsSent(node)).toEqual(["2"]);
    expect(result.stdout.toString()).toContain("equal, repaired");
    expect(result.stdout.toString()).toContain("! n3 was not queried");
  });

  test("sends no read if the replicas are already in sync, and says so", async () => {
    await using node = await FakeNode.open(respondsWith(explanation(IN_SYNC)));
    const result = await kv(["key", "repair", "k", "-e", node.url]);
    expect(result).toMatchObject({
      exitCode: 0,
      stderr: "kv: the replicas were already in sync\n",
    });
    expect(readQuorumsSent(node)).toEqual([]);
  });

  test("exits with 5 and gives each replica's reason if none responds", async () => {
    const all = ["n1", "n2"].map((id) => ({ ...replicaWith(id, UNREACHABLE), inSync: false }));
    await using node = await FakeNode.open(respondsWith(explanation(all)));
    const result = await kv(["key", "repair", "k", "-e", node.url]);
    expect(result.exitCode).toBe(5);
    expect(result.stderr).toContain("(n1 cannot be reached, n2 cannot be reached)");
    expect(readQuorumsSent(node)).toEqual([]);
  });
});
