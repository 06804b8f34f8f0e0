import { readFileSync } from "node:fs";
import { Agent, getGlobalDispatcher, setGlobalDispatcher } from "undici";
import { expect, onTestFinished, test } from "vitest";
import { needs } from "../../support/needs.ts";
import { CertificateAuthority } from "../../support/processes/certificate-authority.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { exitWith, kvAt, printed, statusOf, usersFile } from "./support.ts";

test("with a users file, a backup is complete unless it was asked for the users", async () => {
  const { ada, file } = await usersFile();
  await using cluster = await startCluster({ nodes: 1, nodeOptions: { users: file } });
  const run = kvAt(cluster.node("n1"), ada);
  const folder = temporaryFolder();
  const inFile = "in a file on the nodes";
  expect(await run(`backup create ${folder}/plain`)).toMatchObject(exitWith(0, inFile));
  expect(await run(`backup create ${folder}/1 --include-users`)).toMatchObject(exitWith(9, inFile));
  expect(await run(`backup verify ${folder}/1`)).toMatchObject(exitWith(9, inFile));
});

test("a backup by a user of some buckets is partial, unless it names them", async () => {
  const { ada, file } = await usersFile();
  await using cluster = await startCluster({ nodes: 1, nodeOptions: { initialUsers: file } });
  const n1 = cluster.node("n1");
  const run = kvAt(n1, ada);
  await printed(run("bucket create carts"));
  const nightly = kvAt(n1, await printed(run("user add nightly --role reader --buckets carts")));
  const folder = temporaryFolder();
  const partial = exitWith(9, "lacks any other buckets");
  const created = await nightly(`backup create ${folder} --no-users`);
  expect(created).toMatchObject(partial);
  expect(created.stdout.toString()).toMatch(/\.partial\.gz\n$/);
  expect(await run(`backup verify ${folder}`)).toMatchObject(partial);
  expect(await run(`backup restore ${folder}`)).toMatchObject(partial);
  await printed(run(`backup restore ${folder} --only carts`));
  await printed(nightly(`backup create ${folder}/named --only carts`));
  expect(await nightly(`backup create ${folder}/more --only carts,default`)).toMatchObject(
    exitWith(3, "no bucket 'default'"),
  );
});

test("backups and buckets change no access silently", async () => {
  const { ada, file, shop } = await usersFile();
  await using cluster = await startCluster({ nodes: 1, nodeOptions: { initialUsers: file } });
  const n1 = cluster.node("n1");
  const run = kvAt(n1, ada);
  const folder = temporaryFolder();
  const team = await printed(run("user add team --role writer --buckets reports"));
  const granted = exitWith(0, "may use any bucket named 'reports': team.");
  expect(await run("bucket create reports")).toMatchObject(granted);

  const omitted = "it lacks the users";
  const reader = kvAt(n1, await printed(run("user add archive --role reader --all-buckets")));
  expect(await run(`backup create ${folder}/all`)).toMatchObject(exitWith(0, "users 4,"));
  await printed(reader(`backup create ${folder}/none --no-users`));
  expect(await reader(`backup create ${folder}/own`)).toMatchObject(exitWith(9, omitted));
  expect(await run(`backup verify ${folder}/own`)).toMatchObject(exitWith(9, omitted));
  expect(await printed(run(`backup ls ${folder}`))).toMatch(/^own .*partial: it lacks the users$/m);
  expect(await run(`backup restore ${folder}/own`)).toMatchObject(exitWith(0, "none are restored"));
  expect(await run(`backup restore ${folder}/none --include-users`)).toMatchObject(
    exitWith(3, "no users"),
  );

  const renewed = await printed(run("user set shop --new-token"));
  await printed(run("user rm team"));
  const accepted = (): Promise<boolean[]> =>
    Promise.all([shop, renewed, team].map(async (token) => (await statusOf(n1, token)) !== 401));
  const restore = `backup restore ${folder}/all`;
  expect(await run(restore)).toMatchObject(exitWith(0, "users are not restored"));
  for (const existing of ["", " --existing keep", " --existing replace"]) {
    expect(await run(`${restore} --include-users${existing}`)).toMatchObject(
      exitWith(4, "reverts the token of the user 'shop', adds the user 'team'"),
    );
  }
  await printed(run("user add newer --role reader --all-buckets"));
  expect(await run(`${restore} --include-users --existing-users replace --dry-run`)).toMatchObject({
    exitCode: 0,
    stderr: expect.stringMatching(
      /removes the user 'newer'.*reverts the token of the user 'shop'.*adds the user 'team'/s,
    ) as string,
  });
  expect(await accepted()).toEqual([false, true, false]);
  await printed(run(`${restore} --include-users --existing-users keep`));
  expect(await accepted()).toEqual([false, true, true]);
  await printed(run(`${restore} --include-users --existing-users replace`));
  expect(await accepted()).toEqual([true, false, true]);
});

test("a restore into an open cluster exposes no protected key unless that is confirmed", async () => {
  const { ada, file } = await usersFile();
  const backup = `${temporaryFolder()}/backup`;
  await using source = await startCluster({ nodes: 1, nodeOptions: { initialUsers: file } });
  await printed(kvAt(source.node("n1"), ada)("put salary secret"));
  await printed(kvAt(source.node("n1"), ada)(`backup create ${backup}`));

  await using open = await startCluster({ nodes: 1, nodeOptions: { secret: "s".repeat(32) } });
  const n1 = open.node("n1");
  const [anonymous, restore] = [kvAt(n1), `backup restore ${backup}`];
  expect(await anonymous(restore)).toMatchObject(exitWith(4, "--allow-anonymous"));
  expect(await anonymous(`${restore} --include-users`)).toMatchObject(exitWith(4, "--enable"));
  expect(await anonymous(`${restore} --include-users --enable`)).toMatchObject(
    exitWith(4, "--token-file"),
  );
  expect(await printed(anonymous("ls"))).toBe("");
  await printed(anonymous(`${restore} --only default --as public --allow-anonymous`));
  expect(await printed(anonymous("get salary -b public"))).toBe("secret");

  // The bucket rejects the value, so this restore stops halfway.
  await printed(anonymous("put other 1"));
  await printed(anonymous("bucket set default --value-bytes-max 2"));
  const withUsers = `${restore} --include-users --enable --existing keep`;
  expect((await kvAt(n1, ada)(withUsers)).stderr).toContain("the restore is not complete");
  expect(await statusOf(n1)).toBe(401);
  await printed(kvAt(n1, ada)("bucket set default --value-bytes-max 100"));
  await printed(kvAt(n1, ada)(withUsers));
  expect(await printed(kvAt(n1, ada)("get salary"))).toBe("secret");
});

test("a restore finds the newest users among the earlier backups", async () => {
  const { ada, file, shop } = await usersFile();
  await using cluster = await startCluster({ nodes: 1, nodeOptions: { initialUsers: file } });
  const n1 = cluster.node("n1");
  const run = kvAt(n1, ada);
  const folder = temporaryFolder();
  await printed(run("bucket set default --changes on"));
  await printed(run(`backup create ${folder}/1 --include-users`));
  const renewed = await printed(run("user set shop --new-token"));
  await printed(run(`backup create ${folder}/2 --include-users --since ${folder}`));
  await printed(run(`backup create ${folder}/3 --no-users --since ${folder}`));
  await printed(run(`backup create ${folder}/full --no-users`));
  await printed(run("user rm shop"));
  const restore = "--include-users --existing-users replace";
  for (const path of [`${folder}/3`, folder]) {
    expect(await run(`backup restore ${path} ${restore}`)).toMatchObject(
      exitWith(0, `they come from '${folder}/2'`),
    );
    expect([await statusOf(n1, shop), await statusOf(n1, renewed)]).toEqual([401, 404]);
    await printed(run("user rm shop"));
  }
  expect(await run(`backup restore ${folder}/full ${restore}`)).toMatchObject(
    exitWith(3, "no users"),
  );
});

test.skipIf(!needs("openssl"))(
  "a restore keeps an operator who logs in with a certificate",
  async () => {
    const { file } = await usersFile();
    const folder = temporaryFolder();
    const ca = CertificateAuthority.create(folder, "ca");
    const own = ca.issue("IP:127.0.0.1", "ada");
    // For the readiness check.
    const before = getGlobalDispatcher();
    onTestFinished(() => setGlobalDispatcher(before));
    const connect = {
      ca: readFileSync(ca.ca),
      cert: readFileSync(own.cert),
      key: readFileSync(own.key),
    };
    setGlobalDispatcher(new Agent({ connect }));
    const tls = { KV_TLS_CA: ca.ca, KV_TLS_CERT: own.cert, KV_TLS_KEY: own.key };
    await using cluster = await startCluster({
      nodes: 1,
      nodeOptions: { tlsClients: "verified", initialUsers: file },
      nodeEnv: () => tls,
    });
    const as = (name: string): ((line: string) => ReturnType<typeof kv>) => {
      const { cert, key } = ca.issue("DNS:client", name);
      const flags = ["-e", cluster.node("n1").url, "--ca", ca.ca, "--cert", cert, "--key", key];
      return (line) => kv([...line.split(" "), ...flags]);
    };
    const [ada, grace] = [as("ada"), as("Hopper,Grace")];
    await printed(ada(`backup create ${folder}/all --include-users`));
    for (const name of ["Hopper,Grace", "other"])
      await printed(ada(`user add ${name} --role operator --no-token`));
    const { stderr } = await grace(
      `backup restore ${folder}/all --include-users --existing-users replace`,
    );
    expect(stderr).toMatch(/kept 'Hopper,Grace' with the certificate.*no longer work: other/s);
    expect(stderr).not.toContain("removes the user 'Hopper");
    expect(await printed(grace("user ls"))).toMatch(/Hopper,Grace +operator/);
  },
);
