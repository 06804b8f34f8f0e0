// `kv mirror`, which replicates a bucket from a source cluster to a target cluster.
// Exit codes: 2 usage error, 4 conflict, 5 unavailable, 6 outcome unknown, 9 check failed.
// `FakeNode.open(a, b)` handles one request with each handler in turn, and repeats the last.
// `problem(code)` is an error response.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { Interrupted } from "../../../../src/cli/exit-code.ts";
import type { ComparedVersion, Difference } from "../../../../src/cli/mirror/mirror-client.ts";
import { needsReseed } from "../../../../src/cli/mirror/reseed.ts";
import { savedKindOf, savedLine } from "../../../../src/cli/mirror/saved-key.ts";
import { SOURCE_IS_TAKEN } from "../../../../src/core/mirror/obstacles.ts";
import type { MirrorStatus } from "../../../../src/core/mirror/status.ts";
import {
  FakeNode,
  found,
  problem,
  WRITTEN,
  type Behaviour,
} from "../../../support/fakes/fake-node.ts";
import { kv } from "../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

const TARGET: MirrorStatus = {
  bucket: "b",
  role: "target",
  state: "active",
  writable: false,
  peerUrls: ["http://peer.invalid"],
  epoch: 1,
  revision: 7,
  lagSeconds: 0,
  peerLagSeconds: null,
  completeUpToMs: 100_000,
  receivedRecords: 0,
  retainedBytes: 0,
  retainedBytesMax: 1,
  clockOffsetMs: 0,
  worker: "n1",
  problem: null,
};
const SOURCE = { role: "source", writable: true } as const;

function json(body: object): Behaviour {
  return () => ({ status: 200, body: JSON.stringify(body) });
}

function status(changes: Partial<MirrorStatus> = {}): Behaviour {
  return json({ ...TARGET, ...changes });
}

/** A page of 10 keys that were compared between the clusters. `next` is the cursor, or null on the last page. */
function page(next: string | null, ...differences: Difference[]): Behaviour {
  return json({ compared: 10, next: next && Buffer.from(next).toString("base64url"), differences });
}

/** A value that was written at this second. A negative number stands for a delete. */
function version(second: number): ComparedVersion {
  const ms = Math.abs(second) * 1_000;
  const content = second < 0 ? { deleted: true } : { deleted: false, valueBase64: btoa("v") };
  // An HLC timestamp has 2,048 ticks per millisecond.
  return { timestamp: ms * 2048, writtenAtMs: ms, writeId: `w${ms}`, lease: false, ...content };
}

/** A key whose versions differ between the clusters. Each number is an argument of `version`. */
function difference(key: string, local: readonly number[], peer: readonly number[]): Difference {
  return { keyBase64: btoa(key), local: local.map(version), peer: peer.map(version) };
}

interface Result {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
  // The bodies of all requests other than GET.
  readonly actions: readonly unknown[];
}

/** Runs `kv mirror` against a node that sends the scripted responses. SELF_URL stands for that node's URL. */
async function mirror(
  line: string,
  script: [Behaviour, ...Behaviour[]],
  signal = new AbortController().signal,
): Promise<Result> {
  await using node = await FakeNode.open(...script);
  const result = await kv(
    [
      "-e",
      node.url,
      "mirror",
      ...line.split(" ").map((word) => (word === "SELF_URL" ? node.url : word)),
    ],
    { signal },
  );
  const actions = node.requests
    .filter(({ method }) => method !== "GET")
    .map(({ body }): unknown => JSON.parse(body.toString()));
  return { ...result, stdout: result.stdout.toString(), actions };
}

test.for([
  "add b",
  "add b --to x --from y",
  "add b --to SELF_URL",
  "set b",
  "pause",
  "pause b --all",
  "set b --retained-bytes-max 1Gb",
  "rm b",
  "promote b --force",
  "reseed b --save f",
  "reseed b --save - --yes",
])("`kv mirror %s` is a usage error and changes nothing", async (line) => {
  expect(await mirror(line, [status()])).toMatchObject({ exitCode: 2, actions: [] });
});

test("kv mirror add --to sends its settings, and prints the command to run on the target cluster", async () => {
  const result = await mirror(
    "add b --to x,y --two-way --retained-bytes-max 2KiB --allow-anonymous",
    [status({ state: "waiting" })],
  );
  expect(result.actions).toEqual([
    { action: "add", direction: "to", peerUrls: ["x", "y"], twoWay: true, retainedBytesMax: 2048 },
  ]);
  expect(result.stderr).toMatch(/kv mirror add b --from http:\S+ --two-way/);
});

test.for([
  ["active", 0],
  ["diverged", 4],
  ["copying", 6],
] as const)(
  "if the mirror's last state is '%s', kv mirror add --wait exits with %d",
  async ([state, exitCode]) => {
    const result = await mirror("add b --from x --allow-anonymous --wait --timeout 1", [
      status({ state }),
    ]);
    expect(result.exitCode).toBe(exitCode);
  },
);

test("kv mirror add --wait exits with 4 if the mirror already exists and reports a problem", async () => {
  expect(
    (await mirror("add b --from x --allow-anonymous --wait", [status({ problem: "no peer" })]))
      .exitCode,
  ).toBe(4);
});

test("an import into a read-only mirror stops instead of trying every row", async () => {
  await using node = await FakeNode.open(() => problem("bucket-read-only"));
  const stdin = '{"key":"a","value":"1"}\n'.repeat(5);
  const result = await kv(["-e", node.url, "import", "-", "--concurrency", "1"], { stdin });
  expect([result.exitCode, result.stderr]).toEqual([
    4,
    expect.stringContaining("stopped before the end"),
  ]);
});

describe("kv mirror promote (failover to the target cluster)", () => {
  const promoting = status({ state: "promoting" });
  const actions = [{ action: "promote" }, { action: "cancel-promotion" }];

  test.for<[number, string, Behaviour]>([
    [5, "succeeds", status()],
    [0, "finds the promotion complete", status(SOURCE)],
    [6, "fails", () => problem("forbidden")],
  ])(
    "tries to cancel the promotion at --timeout, and exits with %d if the cancellation %s",
    async ([exitCode, , cancel]) => {
      expect(await mirror("promote b --timeout 1", [promoting, promoting, cancel])).toMatchObject({
        exitCode,
        actions,
      });
    },
  );

  test("suggests --force if the source is unreachable", async () => {
    expect((await mirror("promote b", [() => problem("mirror-peer-failed")])).stderr).toContain(
      "add --force",
    );
  });

  test("cancels the promotion on SIGINT", async () => {
    const stop = new AbortController();
    const interrupt: Behaviour = (request) => {
      stop.abort(new Interrupted("SIGINT"));
      return promoting(request);
    };
    expect(await mirror("promote b", [interrupt, status()], stop.signal)).toMatchObject({
      exitCode: 130,
      actions,
    });
  });

  test("--force prints the recovery point and warns that the source may only be partitioned, even with -q", async () => {
    const result = await mirror("promote b --force --yes -q", [
      status({ ...SOURCE, state: "waiting" }),
    ]);
    expect(result.stderr).toMatch(/complete up to 1970-01-01T00:01:40.000Z.*merely partitioned/);
  });

  test.for([
    ["", -60_000, /60 s \(this site is ahead\).*granted again/],
    [" --yes -q", -60_000, /60 s \(this site is ahead\).*granted again/],
    [" --yes -q", 60_000, /60 s \(the peer is ahead\).*can return/],
  ] as const)("--force%s names a clock offset of %d ms", async ([flags, clockOffsetMs, text]) => {
    const result = await mirror(`promote b --force${flags}`, [
      status({ clockOffsetMs }),
      status({ ...SOURCE, state: "waiting", clockOffsetMs: null }),
    ]);
    expect(result.stderr).toMatch(text);
  });
});

describe("several buckets", () => {
  const list = (...mirrors: Partial<MirrorStatus>[]): Behaviour =>
    json({ mirrors: mirrors.map((changes) => ({ ...TARGET, ...changes })) });
  const names = json({ buckets: ["a", "b", "c", "d"].map((name) => ({ name })) });
  /** Responds by the request's method and path, in any order. */
  const routes =
    (table: Readonly<Record<string, Behaviour>>): Behaviour =>
    (request) =>
      (table[`${request.method} ${request.path}`] ?? (() => problem("forbidden")))(request);

  test("kv mirror promote --all sends one request for the one-way mirrors, and names full buckets and those without a mirror", async () => {
    const both = list(
      { bucket: "a", ...SOURCE },
      { bucket: "b", ...SOURCE },
      { bucket: "c", role: "two-way" },
    );
    const usage = json({
      partial: false,
      members: [],
      buckets: [{ name: "a", quota: { bytes: 1, usedBytes: 2 } }],
    });
    const result = await mirror("promote --all -o json", [
      routes({
        "GET /v1/mirrors": both,
        "POST /v1/mirrors": both,
        "GET /v1/buckets": names,
        "GET /v1/usage": usage,
      }),
    ]);
    expect(result.actions).toEqual([{ action: "promote", buckets: ["a", "b"] }]);
    expect(result.stderr).toMatch(/does not move: d\n.*'a' is full/);
    expect(JSON.parse(result.stdout)).toMatchObject({
      mirrors: [{ bucket: "a" }, { bucket: "b" }],
    });
  });

  test.for([
    ["", 4, /missing here: fresh, half\n.*kv mirror add fresh half.*--local fresh,half/s],
    [" --local fresh", 4, /missing here: half\n.*--local fresh,half/s],
    [" --local fresh,half", 0, /does not move: default\n/],
    [" --force --yes", 0, /nothing to promote/],
  ] as const)(
    "kv mirror promote --all%s exits with %d if the source has buckets without a mirror",
    async ([flags, exitCode, text]) => {
      const roles = { a: "source", default: null, fresh: null, half: "source", copy: "target" };
      const atPeer = json({
        buckets: Object.entries(roles).map(([bucket, role]) => ({ bucket, role })),
      });
      const promoted = status({ bucket: "a", ...SOURCE });
      const result = await mirror(`promote --all${flags}`, [
        routes({
          "GET /v1/mirrors": list({ bucket: "a" }),
          "POST /v1/mirrors": atPeer,
          "GET /v1/mirrors/a": promoted,
          "POST /v1/mirrors/a": promoted,
        }),
      ]);
      expect(result).toMatchObject({ exitCode, stderr: expect.stringMatching(text) });
      expect(JSON.stringify(result.actions).includes('"promote"')).toBe(exitCode === 0);
    },
  );

  test("a command continues after a bucket has failed, and names that bucket", async () => {
    const result = await mirror("pause a b c", [
      routes({ "POST /v1/mirrors/a": status(), "POST /v1/mirrors/c": status() }),
    ]);
    expect([result.exitCode, result.actions.length]).toEqual([7, 3]);
    expect(result.stderr).toMatch(/1 of 3 buckets failed\. b: /);
  });

  test("kv mirror reseed --all leaves healthy mirrors alone, and starts none if one cannot be saved", async () => {
    const diverged = { role: "source", state: "diverged" } as const;
    const result = await mirror(`reseed --all --yes --save ${join(temporaryFolder(), "saved")}`, [
      routes({
        "GET /v1/mirrors": list(
          { bucket: "a", ...diverged },
          { bucket: "b", ...diverged },
          { bucket: "c" },
        ),
        "POST /v1/mirrors/a": status({ bucket: "a", ...diverged }),
        "POST /v1/mirrors/b": status({ bucket: "b", ...diverged }),
        "GET /v1/mirrors/a/differences": page(null),
      }),
    ]);
    expect(result).toMatchObject({
      exitCode: 7,
      actions: [{ action: "freeze" }, { action: "freeze" }],
    });
  });
});

test("a refused preview of a reseed does not ask for --yes, and its advice names all refused buckets", async () => {
  const node: Behaviour = ({ path, ...request }) => {
    const bucket = path.split("/")[3] ?? "";
    if (!path.endsWith("/differences")) return status({ bucket })({ path, ...request });
    if (bucket === "c") return page(null)({ path, ...request });
    const detail = `run 'kv mirror promote ${bucket} --force'`;
    return problem("mirror-refused", { detail });
  };
  const { exitCode, stderr } = await mirror("reseed a b c --save f", [node]);
  expect([exitCode, stderr.includes("--yes")]).toEqual([4, false]);
  expect(stderr).toMatch(/run 'kv mirror promote (a b|b a) --force'/);
});

test("kv mirror add --wait ends if the source keeps following another site", async () => {
  const now = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => now.mockRestore());
  const ignored: Behaviour = (request) => {
    now.mockReturnValue(performance.now() + 10_000);
    return status({ state: "joining", problem: SOURCE_IS_TAKEN })(request);
  };
  const { exitCode, stderr } = await mirror(
    "add b --from x --allow-anonymous --wait --timeout 60000",
    [ignored],
  );
  expect([exitCode, stderr]).toEqual([4, expect.stringContaining(`joining: ${SOURCE_IS_TAKEN}`)]);
});

test("kv mirror reseed without --yes counts what it would discard", async () => {
  const result = await mirror("reseed b --save f", [
    status(),
    page(null, difference("a", [50], []), difference("b", [50], [120])),
  ]);
  expect(result).toMatchObject({ exitCode: 2, actions: [] });
  expect(result.stderr).toContain("would discard this site's version of 1 of 10 keys");
});

describe("kv mirror verify", () => {
  const stable = difference("c", [1], []);

  test("fails, and names the offset, if one site's clock hides values", async () => {
    const result = await mirror("verify b", [
      json({ compared: 0, hidden: 21, next: null, differences: [] }),
      status({ clockOffsetMs: 7_200_000 }),
    ]);
    expect(result).toMatchObject({ exitCode: 9, stdout: expect.stringContaining("hidden 21") });
    expect(result.stderr).toContain("differ by 7200 s");
  });

  test("compares again after the mirror has caught up, and reports only the differences that remain", async () => {
    const now = vi.spyOn(performance, "now").mockReturnValue(0);
    onTestFinished(() => now.mockRestore());
    // kv waits until the mirror has caught up to 2 s after the first comparison. This poll moves the clock past that.
    const statusAfter3s: Behaviour = (request) => {
      now.mockReturnValue(3_000);
      return status()(request);
    };
    const result = await mirror("verify b -o json", [
      // Two pages of the first comparison, two status polls, and two pages of the second
      // comparison. Only key c differs in the same way both times.
      page("c", difference("a", [], [1]), difference("b", [1], [2]), stable),
      page(null),
      statusAfter3s,
      status(),
      page("b", difference("b", [2], [3])),
      page("d", stable, difference("d", [], [3])),
    ]);
    expect(result.exitCode).toBe(9);
    expect(JSON.parse(result.stdout)).toMatchObject({
      compared: 20,
      changing: 2,
      differences: [{ key: "c", kind: "local-only" }],
    });
  });

  test.for<[string, Partial<MirrorStatus>, number]>([
    ["the mirror is paused", { state: "paused" }, 4],
    // The negative lag cancels the safety margin, so that only the peer's lag matters.
    ["the other direction lags", { role: "two-way", lagSeconds: -9, peerLagSeconds: 900 }, 6],
  ])("fails without listing a key if %s", async ([, changes, exitCode]) => {
    const result = await mirror("verify b --timeout 1", [
      page(null, stable),
      status(changes),
      page(null, stable),
    ]);
    expect(result).toMatchObject({ exitCode, stdout: "" });
  });
});

describe("kv mirror reseed (replaces the local bucket with a copy of the other cluster's)", () => {
  // A reseed reads the status, freezes the bucket (makes it read-only), saves the differing keys, and starts the copy.
  const frozen = status({ role: "source", state: "diverged" });

  test.for([
    // Columns: the local role, the local write times, the peer's write times, and the key's kind in the --save file.
    // Times are in seconds, and negative for deletes. The mirror is complete up to second 100, but
    // a write from the last 5 s before that may have been missed. undefined: nothing to save.
    ["source", [110], [], "unreplicated"],
    ["source", [99], [], "unreplicated"],
    ["source", [-110], [50], "unreplicated"],
    ["source", [50, 110], [50], "unreplicated"],
    ["source", [110], [120], "conflict"],
    ["source", [130], [-120], "conflict"],
    ["source", [50], [120], "superseded"],
    ["source", [50], [], "local-only"],
    ["source", [], [120], undefined],
    ["target", [99], [], "local-only"],
    // The peer lags by 60 s, so it has the local writes only up to second 40.
    ["two-way", [], [120], "peer-only"],
    ["two-way", [50], [], "unreplicated"],
    ["two-way", [20], [120], "superseded"],
  ] as const)(
    "on a %s cluster, classifies a key written locally at seconds %j and remotely at %j as %s",
    ([role, local, peer, kind]) => {
      expect(
        savedKindOf(difference("k", local, peer), { ...TARGET, role, peerLagSeconds: 60 }),
      ).toBe(kind);
    },
  );

  test("a restored source may not have seen the version that its write would overwrite", () => {
    const restored = { ...TARGET, role: "source", restoredSite: "local" } as const;
    expect(savedKindOf(difference("k", [110], [50]), restored)).toBe("conflict");
    expect(savedKindOf(difference("k", [110], []), restored)).toBe("unreplicated");
  });

  test("--all leaves out the site whose peer was restored", () => {
    expect(needsReseed({ ...TARGET, state: "detached", restoredSite: "peer" })).toBe(false);
  });

  test("without the time of the promotion, allows for the current clock offset", () => {
    const old = { ...TARGET, role: "source", clockOffsetMs: -60_000 } as const;
    expect(savedKindOf(difference("k", [110], [50]), old)).toBe("conflict");
    expect(savedKindOf(difference("k", [110], [30]), old)).toBe("unreplicated");
  });

  test("a write over a version that this site had is unreplicated, also if the peer's clock is behind", () => {
    const frozen = { ...TARGET, role: "source", peerPromotedAtMs: 10_000 } as const;
    const kindOver = (peer: ComparedVersion): string | undefined =>
      savedKindOf({ keyBase64: btoa("k"), local: [version(110)], peer: [peer] }, frozen);
    expect(kindOver({ ...version(50), seenHere: true })).toBe("unreplicated");
    expect(kindOver(version(50))).toBe("conflict");
  });

  test("a lock is not among the unreplicated writes, which the operator imports", () => {
    const kinds = [true, false].map((lease) => {
      const found = { keyBase64: btoa("job"), local: [{ ...version(110), lease }], peer: [] };
      return savedKindOf(found, { ...TARGET, role: "source" });
    });
    expect(kinds).toEqual(["lease", "unreplicated"]);
  });

  test("writes all differing values and deletes to the --save file before it starts copying", async () => {
    const file = join(temporaryFolder(), "saved");
    let lines: readonly string[] = [];
    const start: Behaviour = (request) => {
      lines = readFileSync(file, "utf8").trim().split("\n");
      return status({ state: "joining" })(request);
    };
    const pages = [
      json({ keys: [], next: null }),
      page("a", difference("a", [110], [])),
      page(null, difference("b", [-110], [120])),
    ];
    const result = await mirror(`reseed b --yes --save ${file}`, [frozen, frozen, ...pages, start]);
    expect(result.actions).toEqual([{ action: "freeze" }, { action: "reseed", revision: 7 }]);
    expect(lines.map((line): unknown => JSON.parse(line))).toMatchObject([
      { kind: "unreplicated", row: { bucket: "b", key: "a", value: "v" } },
      { kind: "conflict", row: { key: "b", siblings: [{ value: null }] }, peer: [version(120)] },
    ]);
  });

  test("starts no copy and leaves no file if the comparison fails", async () => {
    const file = join(temporaryFolder(), "saved");
    const result = await mirror(`reseed b --yes --save ${file}`, [
      frozen,
      frozen,
      () => problem("mirror-peer-failed"),
    ]);
    expect(result).toMatchObject({ exitCode: 5, actions: [{ action: "freeze" }] });
    expect(readdirSync(dirname(file))).toEqual([]);
  });

  test.for([
    ["diverged", 2],
    // The copy has already started, so there is nothing left to save.
    ["copying", 0],
  ] as const)(
    "does not overwrite an existing --save file (mirror state '%s', exit code %d)",
    async ([state, exitCode]) => {
      const file = join(temporaryFolder(), "saved");
      writeFileSync(file, "earlier");
      expect(await mirror(`reseed b --yes --save ${file}`, [status({ state })])).toMatchObject({
        exitCode,
        actions: [],
      });
      expect(readFileSync(file, "utf8")).toBe("earlier");
    },
  );
});

test.each([
  ["an unchanged key", "applied", found("v", { "kv-write-id": "w1000" }), WRITTEN],
  ["a rewritten key", "changed", found("v", { "kv-write-id": "newer" }), WRITTEN],
  ["a deleted key", "changed", problem("key-not-found"), WRITTEN],
  ["a lost race", "changed", found("v", { "kv-write-id": "w1000" }), problem("condition-unmet")],
])("reapply counts %s as %s", async (_, result, read, written) => {
  const file = join(temporaryFolder(), "saved.jsonl");
  const key = difference("k", [-2], [1]);
  writeFileSync(file, savedLine("b", "unreplicated", key) + savedLine("b", "conflict", key));
  await using node = await FakeNode.open(
    json({ mode: "strong" }),
    () => read,
    ({ headers }) => (headers["if-match"] ? written : WRITTEN),
  );
  const { stdout } = await kv(["-e", node.url, "mirror", "reapply", file, "-o", "json"]);
  expect(JSON.parse(stdout.toString())).toEqual({
    applied: 0,
    changed: 0,
    ignored: 1,
    [result]: 1,
  });
});
