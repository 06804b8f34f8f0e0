// No node or `kv` of 0.12.0 reads a prefix grant as a whole bucket.
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { kvMain } from "../../../support/build-of.ts";
import {
  needsPreviousReleases,
  previousRelease,
} from "../../../support/previous-release/release.ts";
import { startCluster } from "../../../support/processes/cluster.ts";
import { waitFor } from "../../../support/processes/real-kv.ts";
import { kv } from "../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";
import { exitWith, kvAt, printed, statusOf, usersFile } from "../support.ts";

const REJECTED = "has the unknown field 'grants'";

test.skipIf(!needsPreviousReleases())(
  "0.12.0 rejects prefix grants wherever it can meet them, and both releases agree on all other users",
  async () => {
    const [previous, current] = [previousRelease().main, kvMain(undefined)];
    let main = previous;
    const { ada, file, shop } = await usersFile();
    const nodeOptions = { initialUsers: file, drainNoticeMs: "0" };
    await using cluster = await startCluster({ nodes: 1, main: () => main, nodeOptions });
    const n1 = cluster.node("n1");
    const run = kvAt(n1, ada);
    const restartAs = async (program: string): Promise<void> => {
      await n1.stop();
      main = program;
      await cluster.recoverNodes();
    };
    const folder = temporaryFolder();
    writeFileSync(join(folder, "token"), ada);
    const env = { KV_ENDPOINTS: n1.url, KV_TOKEN_FILE: join(folder, "token"), HOME: folder };
    const runPrevious = (line: string) =>
      spawnSync(process.execPath, [previous, ...line.split(" ")], { env, encoding: "utf8" });
    const addTenant = "user add acme --grant write:default/acme/";

    expect(await run(addTenant)).toMatchObject(exitWith(2, REJECTED));
    const reader = await printed(run("user add reader --grant read:default"));
    expect(await printed(run("user ls"))).toMatch(/^reader .* read:default$/m);

    await restartAs(current);
    expect(await run(addTenant)).toMatchObject(exitWith(4, "upgrade to 0.13.0 is final"));
    const writer = await printed(run("user add writer --grant write:default"));

    await restartAs(previous);
    for (const token of [shop, reader, writer]) expect(await statusOf(n1, token)).toBe(404);
    expect(await kvAt(n1, reader)("put k v")).toMatchObject({ exitCode: 7 });
    expect(await statusOf(n1, writer, "/v1/kv/other/k")).toBe(403);

    await restartAs(current);
    await waitFor(
      "the finalisation",
      async () => (await run("upgrade finalise --yes")).exitCode === 0 || undefined,
    );
    await printed(run(addTenant));
    await printed(run(`backup create ${folder}/backup`));
    expect(runPrevious("user ls").stdout).toMatch(/^acme +writer +write:default\/acme\//m);
    expect(runPrevious("user add other --role reader").stderr).toContain(REJECTED);
    expect(runPrevious(`backup restore ${folder}/backup --include-users`).stderr).toContain(
      REJECTED,
    );

    await n1.stop();
    main = previous;
    n1.start();
    expect((await n1.ended()).code).not.toBe(0);
    await printed(kv([...addTenant.split(" "), "--users", file]));
    n1.start({ flags: ["--users", file] });
    expect([(await n1.ended()).code, n1.log()]).toEqual([2, expect.stringContaining(REJECTED)]);
  },
);
