import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { needs } from "../../support/needs.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import { untilFinalised } from "../backup/until-final.ts";

const PAGE = readFileSync("docs/reference/locks.md", "utf8");
const [, RECIPE = ""] = /```python\n(.*?)```/s.exec(PAGE) ?? [];

/** All processes of a machine share one monotonic clock. */
const CONTENDER = `
lock = Lock(URL, ttl=30)
for _ in range(5):
    token, begin = lock.acquire(), time.monotonic()
    lock.renew()
    print(json.dumps({"token": token, "begin": begin, "end": time.monotonic()}))
    lock.release()
`;
const CRASHING_HOLDER = `
lock = Lock(URL, ttl=1)
token, begin = lock.acquire(), time.monotonic()
print(json.dumps({"token": token, "begin": min(begin, lock.valid_until), "end": lock.valid_until}))
`;
const PAUSED_HOLDER = `
lock = Lock(URL, ttl=1)
lock.acquire()
Lock(URL).acquire()
try:
    lock.renew()
except LockLost:
    print(json.dumps({"validUntil": lock.valid_until}))
`;
/** Drops the response to the first acquire, after running MEANWHILE. */
const LOST_RESPONSE = `
real_urlopen = urlopen
def urlopen(request, timeout):
    global urlopen, lost
    urlopen = real_urlopen
    lost = int(urlopen(request, timeout=60).headers["KV-Fencing-Token"])
    MEANWHILE
    raise ConnectionResetError()
lock = Lock(URL, ttl=60)
token = lock.acquire()
print(json.dumps({"isNew": token > lost, "isValid": time.monotonic() < lock.valid_until}))
`;

interface Tenure {
  readonly token: number;
  readonly begin: number;
  readonly end: number;
}

describe.skipIf(!needs("python3"))("the Python recipe of docs/reference/locks.md", () => {
  let cluster: Cluster;

  beforeAll(async () => {
    cluster = await startCluster({ nodes: 3 });
    await using client = new KvClient({ endpoints: cluster.urls, timeoutMs: 30_000 });
    await untilFinalised(cluster, client);
    await client.putBucket("locks", { mode: "strong" });
  });

  afterAll(() => cluster.stop());

  /** @returns the lines that the script printed */
  async function python<T>(script: string, path: string, node = 0): Promise<readonly T[]> {
    const url = `${cluster.urls[node % cluster.urls.length]}/v1/kv/${path}`;
    const program = `${RECIPE}\nURL = "${url}"\n${script}`;
    const env = { ...process.env, no_proxy: "*" };
    const { stdout } = await promisify(execFile)("python3", ["-c", program], {
      env,
      timeout: 100_000,
    });
    return stdout
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line) as T);
  }

  test("gives 5 contenders on 3 nodes the lock in turn, with rising tokens, although one never releases it", async () => {
    const scripts = [CRASHING_HOLDER, CONTENDER, CONTENDER, CONTENDER, CONTENDER];
    const printed = await Promise.all(
      scripts.map((script, i) => python<Tenure>(script, "locks/a", i)),
    );
    const tenures = printed.flat().toSorted((a, b) => a.token - b.token);
    expect(new Set(tenures.map(({ token }) => token)).size).toBe(21);
    expect(tenures.filter(({ begin }, i) => begin <= (tenures[i - 1]?.end ?? 0))).toEqual([]);
  });

  test("tells a holder that paused beyond its lease that the lock is lost", async () => {
    expect(await python(PAUSED_HOLDER, "locks/b")).toEqual([{ validUntil: 0 }]);
  });

  test.each([
    ["keeps the lock that it was granted", "c", "pass", false],
    ["acquires again if that lock is gone", "d", 'urlopen(Request(URL, method="DELETE"))', true],
  ])("after a lost response %s", async (_name, key, meanwhile, isNew) => {
    const printed = await python(LOST_RESPONSE.replace("MEANWHILE", meanwhile), `locks/${key}`);
    expect(printed).toEqual([{ isNew, isValid: true }]);
  });

  test("raises the node's error for a bucket that is not strong", async () => {
    await expect(python("Lock(URL).acquire()", "default/e")).rejects.toThrow("--mode strong");
  });
});
