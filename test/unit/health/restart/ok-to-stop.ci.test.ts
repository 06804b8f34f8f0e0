// `kv member ok-to-stop` exits with 0 if stopping the nodes is safe, with 9 if it is not safe now, and with 4 if a
// bucket would lose its quorum even in a healthy cluster.
// Other exit codes: 1 internal error, 3 not found, 7 forbidden, 8 unreachable.
// `FakeNode.open(a, b)` handles one request with each handler in turn, and repeats the last.
// `problem(code)` is an error response. "reset" drops the connection after the request arrives.
// `clusterOf(n)` is a node's status in a cluster of n members, by default with N=3 R=W=2. A node suspects a peer that
// is slow (LATE_PEER) or unresponsive (SILENT_PEER).
import { describe, expect, test } from "vitest";
import type { ClusterStatus } from "../../../../src/client/calls/cluster-status.ts";
import { credentialProblems } from "../../../../src/health/restart/credentials.ts";
import { LATE_PEER, SILENT_PEER } from "../../../../src/core/membership/failure-detector.ts";
import { FakeNode, problem, type Behaviour } from "../../../support/fakes/fake-node.ts";
import { mirrorStatusOf } from "../../../support/processes/cluster-status.ts";
import { kv } from "../../../support/processes/shell.ts";
import { bucket, clusterOf, credentials } from "../support.ts";

type Fields = NonNullable<Parameters<typeof clusterOf>[1]>;

/** The response of n1 to `GET /v1/nodes`. `all` applies to the status of every member, and `each` to single ones. */
function reports(all: Fields = {}, each: Record<string, Fields> = {}, memberCount = 3): Behaviour {
  const nodes = clusterOf(memberCount).members.map(({ id: node }) => {
    if (all.down?.includes(node) === true) {
      return { node, state: "unreachable", reason: "connection refused", status: null };
    }
    const { buckets, ...status } = clusterOf(memberCount, { ...all, ...each[node], node });
    const state = status.state === "draining" ? "not-ready" : "ready";
    return { node, state, reason: null, status: node === "n1" ? { ...status, buckets } : status };
  });
  return () => ({ status: 200, body: JSON.stringify({ node: "n1", nodes }) });
}

async function check(
  args: string,
  ...responses: [Behaviour, ...Behaviour[]]
): Promise<[exitCode: number, output: string]> {
  await using node = await FakeNode.open(...responses);
  const result = await kv(["member", "ok-to-stop", "-e", node.url, ...args.split(" ")]);
  return [result.exitCode, result.stderr + result.stdout.toString()];
}

function suspectsN2(reason: string): Fields {
  const { members } = clusterOf(3);
  return {
    members: members.map((it) => (it.id === "n2" ? { ...it, state: "suspect", reason } : it)),
  };
}

const RESYNCING = { resync: { cause: "lost", partitions: 3, awaited: [] } };
const FIVE_REPLICAS = { buckets: [bucket("wide", { n: 5, r: 3, w: 3 })] };
const ONE_REPLICA = { buckets: [bucket("default"), bucket("cache", { n: 1, r: 1, w: 1 })] };

describe("kv member ok-to-stop", () => {
  test("warns of an overload, but allows the restart that may end it", async () => {
    const overloaded = reports({ load: { refusedPerSecond: 50, saturated: ["cpu"] } });
    expect(await check("n3", overloaded)).toEqual([0, expect.stringContaining("overloaded")]);
  });

  test.each([
    ["the cluster is healthy", reports()],
    [
      "a mirror has diverged",
      reports({ mirrors: [mirrorStatusOf({ state: "diverged", problem: "reseed" })] }),
    ],
    ["n3 is already down", reports({ down: ["n3"] })],
    [
      "n3 is already down, and a bucket has lost its only replica",
      reports({ ...ONE_REPLICA, down: ["n3"] }),
    ],
    ["n3 itself is resyncing", reports({}, { n3: RESYNCING })],
    [
      "the only problem is that the nodes' authentication settings differ",
      reports({}, { n2: { access: { clients: "verified", users: "a" } } }),
    ],
    ["n2 is merely slow", reports({}, { n1: suspectsN2(LATE_PEER) })],
    ["three of five replicas remain", reports({ ...FIVE_REPLICAS, down: ["n2"] }, {}, 5)],
  ])("allows n3 to stop if %s", async (_, response) => {
    expect(await check("n3", response)).toEqual([0, expect.stringMatching(/^ok to stop n3\n/)]);
  });

  test.each([
    ["n2 sends no status: connection refused", reports({ down: ["n2"] })],
    ["n2 is not ready", reports({}, { n2: { state: "draining" } })],
    ["n2 is resyncing", reports({}, { n2: RESYNCING })],
    ["n2 is read-only", reports({}, { n2: { state: "read-only" } })],
    ["n2 has a corrupt database", reports({}, { n2: { damaged: true } })],
    ["n2 cannot reach n1", reports({}, { n2: { down: ["n1"] } })],
    ["n1 cannot reach n2", reports({}, { n1: suspectsN2(SILENT_PEER) })],
    ["n2 has a newer cluster configuration", reports({}, { n2: { documentVersion: 2 } })],
    ["n9 sends no status", reports({ down: ["n9"] }, {}, 9)],
  ])("does not allow n3 to stop if %s", async (cause, response) => {
    expect(await check("n3", response)).toEqual([9, expect.stringContaining(cause)]);
  });

  test("does not allow n3 to stop if n1 reaches neither n2 nor n3, since n1 may be the isolated node", async () => {
    expect((await check("n3", reports({ down: ["n2", "n3"] })))[0]).toBe(9);
  });

  test("allows two of five nodes to stop together with N=5, but not with N=3", async () => {
    expect((await check("n2 n3", reports(FIVE_REPLICAS, {}, 5)))[0]).toBe(0);
    expect((await check("n2,n3", reports({}, {}, 5)))[0]).toBe(4);
  });

  test("--wait fails immediately if the node stores the only replica of a bucket's keys (N=1)", async () => {
    const [exitCode, output] = await check("n3 --wait", reports(ONE_REPLICA));
    expect([exitCode, output]).toEqual([4, expect.stringMatching(/'cache'.*--accept-downtime/s)]);
  });

  test("--accept-downtime allows stopping a key's only replica, but only while the other members are healthy", async () => {
    const args = "n3 --accept-downtime";
    expect((await check(args, reports(ONE_REPLICA)))[0]).toBe(0);
    expect((await check(args, reports({ ...ONE_REPLICA, down: ["n2"] })))[0]).toBe(9);
  });

  test("--wait keeps polling after a failed request or while a member is down, until --timeout", async () => {
    const degraded = reports({ down: ["n2"] });
    const [exitCode, output] = await check("n3 --wait", () => "reset", degraded, reports());
    expect([exitCode, output]).toEqual([0, expect.stringContaining("waiting: n2 sends no status")]);
    expect((await check("n3 --wait --timeout 1", degraded))[0]).toBe(9);
  });

  test("needs only one endpoint that accepts its credentials", async () => {
    await using other = await FakeNode.open(reports());
    await using guarded = await FakeNode.open(() => problem("unauthenticated"));
    const run = async (endpoints: string): Promise<number> =>
      (await kv(["member", "ok-to-stop", "n3", "--wait", "-e", endpoints])).exitCode;
    expect([await run(`${guarded.url},${other.url}`), await run(guarded.url)]).toEqual([0, 7]);
  });

  test.each([
    ["has no node n4", "n4", 3, reports()],
    ["some buckets are hidden", "n3", 7, reports({ bucketsShown: "own" })],
    ["cannot compute the replica placement", "n3", 1, reports({ epochHash: "0" })],
    ["n1 has left the cluster", "n3", 8, reports({}, { n1: { state: "left" } })],
  ])("fails with the error '%s' instead of a verdict", async (message, id, exitCode, response) => {
    expect(await check(id, response)).toEqual([exitCode, expect.stringContaining(message)]);
  });
});

describe("kv member ok-to-stop checks that the node could rejoin", () => {
  const unusable = credentials({ unusable: [{ files: "users", reason: "not JSON" }] });
  const expired = credentials({ expiresInMs: -1 });

  test.each([
    ["n3 cannot load its users", { n3: unusable }],
    ["chain of n3 expired", { n3: expired }],
    ["chain of n1 expired", { n1: expired }],
    ["n3 is not signed", { n3: credentials({ trusted: false }) }],
  ])("it refuses with '%s', unless the files are ignored", async (text, each) => {
    expect(await check("n3", reports({}, each))).toEqual([9, expect.stringContaining(text)]);
    expect(await check("n3 --ignore-files", reports({}, each))).toEqual([0, "ok to stop n3\n"]);
  });

  const rotating = (secrets: string[], nextSecrets: string[], issuer = "A", cas = ["A"]) => {
    const facts = { subject: "", fingerprint: "", keyId: "", validFromMs: 0, validToMs: 0 };
    const trusted = cas.map((keyId) => ({ ...facts, keyId }));
    const tls = {
      certificate: facts,
      hosts: [],
      chain: [issuer],
      cas: trusted,
      hasRemovedCa: false,
    };
    return credentials({ loaded: { secrets, nextSecrets, tls } });
  };

  test.each([
    ["ok to stop n3", 0, rotating(["old"], ["new", "old"], "A", ["A", "B"])],
    ["n3 would restart with no secret that n1 accepts", 9, rotating(["new", "old"], ["new"])],
    [
      "n1 does not trust the CA of the certificate of n3",
      9,
      rotating(["old"], ["old"], "B", ["A", "B"]),
    ],
    [
      "n3 does not trust the CA of the certificate of n1",
      9,
      rotating(["old"], ["old"], "B", ["B"]),
    ],
  ])("in a rotation that the others have not begun, it says '%s'", async (text, exitCode, n3) => {
    const response = reports(rotating(["old"], ["old"]), { n3 });
    expect(await check("n3", response)).toEqual([exitCode, expect.stringContaining(text)]);
  });

  test("a certificate that the CA has not signed also fails the status", () => {
    const status = { node: "n3", members: [{ id: "n1" }], ...credentials({ trusted: false }) };
    expect(credentialProblems(status as unknown as ClusterStatus)).toMatchObject([
      { what: expect.stringContaining("not signed") },
    ]);
  });

  test.each([
    ["another node's file is unusable", reports({}, { n2: unusable })],
    ["certificates expire soon", reports(credentials({ expiresInMs: 3_600_000 }))],
    ["a rotation has replaced the secret", reports(credentials({ secretChanged: true }))],
    ["it needs a salvage", reports({}, { n3: { quarantinedRecords: 1 } })],
    ["it is down already", reports({ ...expired, down: ["n3"] })],
  ])("it allows the restart if %s", async (_, response) => {
    expect((await check("n3", response))[0]).toBe(0);
  });

  test("it does not trust a check from before the command", async () => {
    const stale = reports(credentials({ checkedAgoMs: 60_000 }));
    expect((await check("n3", stale, reports(unusable)))[0]).toBe(9);
  });
});
