import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { PROJECT } from "../../test/support/project.ts";
import { valueOf } from "../clients/store.ts";
import { usageOf } from "../processes.ts";
import { dataKey } from "./bucket.ts";
import { etcdBucket } from "./etcd-bucket.ts";
import { elapsedMs, onBoth, type Row, type Workload } from "./row.ts";
import type { Etcd, Quorate, Store } from "./stores.ts";

const OUTPUT_BYTES_MAX = 2 ** 30;
const HISTORY = { processes: 10, keys: 100 };

export const RESTART_ROW: Row = {
  id: "restart",
  label: "restart after all servers are killed",
  unit: "ms",
  ...onBoth((store) => () => elapsedMs(() => store.restart())),
};

export const TOOL_ROWS: readonly Row[] = [
  {
    id: "memory",
    label: "resident memory of a server",
    unit: "MiB",
    ...onBoth(
      ({ pids }) =>
        async () =>
          usageOf(pids).residentBytes / 2 ** 20 / pids.length,
    ),
  },
  {
    id: "kv-get",
    label: "`kv get`",
    unit: "ms",
    quorate: (store) => () => kv(store, "get", "-b", "data", dataKey(0)),
    etcd: (store) => () => etcdctl(store, "get", `data/${dataKey(0)}`),
  },
  {
    id: "kv-status",
    label: "`kv status`",
    unit: "ms",
    quorate: (store) => () => kv(store, "status"),
    etcd: (store) => () => etcdctl(store, "endpoint", "status", "--cluster"),
  },
  {
    id: "export",
    label: "`kv export`",
    unit: "ms",
    quorate: (store) => () => kv(store, "export", newFile(store), "-b", "data"),
    etcd: (store) => () => etcdctl(store, "get", "--prefix", "data/", "--write-out=json"),
  },
  {
    id: "backup",
    label: "`kv backup create`",
    unit: "ms",
    quorate: (store) => () => kv(store, "backup", "create", newFile(store), "--only", "data"),
    etcd: (store) => () => etcdctl(store, "snapshot", "save", newFile(store)),
  },
  {
    id: "import",
    label: "`kv import` of a tenth of the size",
    unit: "ms",
    async quorate(store) {
      const file = await rowsFile(store);
      return async () => kv(store, "import", file, "-b", await newBucket(store));
    },
    etcd: transactions(),
  },
  {
    id: "restore",
    label: "`kv backup restore` of as many",
    unit: "ms",
    async quorate(store) {
      const [bucket, backup] = [await newBucket(store), newFile(store)];
      await kv(store, "import", await rowsFile(store), "-b", bucket);
      await kv(store, "backup", "create", backup, "--only", bucket);
      return () => kv(store, "backup", "restore", backup, "--only", bucket, "--as", newName());
    },
    etcd: transactions(),
  },
  {
    id: "create-bucket",
    label: "create a bucket",
    unit: "ms",
    quorate: (store) => () => elapsedMs(() => newBucket(store)),
  },
  {
    id: "check",
    label: "`kv check`, as many operations as keys",
    unit: "ms",
    async quorate(store) {
      const file = newFile(store);
      const lines = Array.from({ length: store.keys }, (_, nth) => historyLine(nth));
      await writeFile(file, lines.join(""));
      return () => kv(store, "check", file);
    },
  },
  {
    id: "test-cluster",
    label: "a process with `startTestCluster`",
    unit: "ms",
    quorate: (store) => () => {
      const script = `await (await (await import("quorate/testing")).startTestCluster()).close()`;
      return run(store, [process.execPath, "--input-type=module", "-e", script]);
    },
  },
];

function kv(store: Quorate, ...args: readonly string[]): Promise<number> {
  const launcher = join(store.main, "../../../kv");
  return run(store, [launcher, ...args], { KV_ENDPOINTS: store.urls.join() });
}

function etcdctl(store: Etcd, ...args: readonly string[]): Promise<number> {
  return run(store, ["etcdctl", `--endpoints=${store.urls.join()}`, ...args]);
}

/** The user's profiles and variables must not send a command to another cluster. @returns its duration */
function run(
  { folder, signal }: Store,
  [program = "", ...args]: readonly string[],
  variables: NodeJS.ProcessEnv = {},
): Promise<number> {
  const env = { PATH: process.env["PATH"], HOME: folder, ...variables };
  const options = { cwd: PROJECT, env, signal, maxBuffer: OUTPUT_BYTES_MAX };
  return elapsedMs(() => promisify(execFile)(program, args, options));
}

/** etcd has no import, and restores a snapshot only into a new cluster. */
function transactions(): Workload<Etcd> {
  return (store) => () =>
    elapsedMs(() => etcdBucket(store.client, newName()).fill(importedKeys(store)));
}

function importedKeys({ keys }: Store): readonly string[] {
  return Array.from({ length: keys / 10 }, (_, nth) => dataKey(nth));
}

async function rowsFile(store: Store): Promise<string> {
  const file = `${newFile(store)}.jsonl`;
  const lines = importedKeys(store).map((key) => JSON.stringify({ key, value: valueOf(key) }));
  await writeFile(file, `${lines.join("\n")}\n`);
  return file;
}

async function newBucket({ client }: Quorate): Promise<string> {
  const name = newName();
  await client.admin.putBucket(name, { mode: "lww" });
  return name;
}

function newFile({ folder }: Store): string {
  return join(folder, newName());
}

function newName(): string {
  return `b${randomUUID().slice(0, 8)}`;
}

/** Puts alternate with gets that return them. */
function historyLine(nth: number): string {
  const pair = Math.floor(nth / 2);
  const operation = {
    process: nth % HISTORY.processes,
    key: `k${pair % HISTORY.keys}`,
    op: nth % 2 === 0 ? "put" : "get",
    value: `v${pair}`,
    call: 10 * nth,
    return: 10 * nth + 5,
    type: "ok",
    node: "n1",
    error: null,
    n: 3,
    r: 2,
    w: 2,
    durability: "sync",
  };
  return `${JSON.stringify(operation)}\n`;
}
