import { expect, test } from "vitest";
import { startCluster } from "../../support/processes/cluster.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { exitWith, kvAt, printed, statusOf, usersFile } from "./support.ts";

test("backups and buckets change no access silently", async () => {
  const { ada, file, shop } = await usersFile();
  await using cluster = await startCluster({ nodes: 1, nodeOptions: { initialUsers: file } });
  const n1 = cluster.node("n1");
  const run = kvAt(n1, ada);
  const folder = temporaryFolder();
  const team = await printed(run("user add team --role writer --buckets reports"));
  const granted = exitWith(0, "may use any bucket named 'reports': team.");
  expect(await run("bucket create reports")).toMatchObject(granted);
  expect(await run("bucket rm reports --yes")).toMatchObject(granted);

  const omitted = "the backup does not include";
  expect(await run(`backup create ${folder}/all --include-users`)).toMatchObject(
    exitWith(0, "users 3,"),
  );
  expect(await run(`backup create ${folder}/none`)).toMatchObject(exitWith(0, omitted));
  expect(await kvAt(n1, shop)(`backup create ${folder}/own --include-users`)).toMatchObject(
    exitWith(0, omitted),
  );
  expect(await run(`backup restore ${folder}/own`)).toMatchObject(exitWith(0, omitted));
  expect(await run(`backup restore ${folder}/none --include-users`)).toMatchObject(
    exitWith(3, "no users"),
  );

  const renewed = await printed(run("user set shop --new-token"));
  await printed(run("user rm team"));
  const accepted = (): Promise<boolean[]> =>
    Promise.all([shop, renewed, team].map(async (token) => (await statusOf(n1, token)) !== 401));
  const restore = `backup restore ${folder}/all`;
  expect(await run(restore)).toMatchObject(exitWith(0, "users are not restored"));
  expect(await run(`${restore} --include-users`)).toMatchObject(exitWith(4, "shop, team"));
  await printed(run("user add newer --role reader"));
  expect(await run(`${restore} --include-users --existing replace --dry-run`)).toMatchObject({
    exitCode: 0,
    stderr: expect.stringMatching(
      /removes the user 'newer'.*reverts the token of the user 'shop'.*adds the user 'team'/s,
    ) as string,
  });
  expect(await accepted()).toEqual([false, true, false]);
  await printed(run(`${restore} --include-users --existing keep`));
  expect(await accepted()).toEqual([false, true, true]);
  await printed(run(`${restore} --include-users --existing replace`));
  expect(await accepted()).toEqual([true, false, true]);

  await using open = await startCluster({ nodes: 1, nodeOptions: { secret: "s".repeat(32) } });
  const anonymous = kvAt(open.node("n1"));
  expect(await anonymous(restore)).toMatchObject(exitWith(0, "add --include-users --enable"));
  expect(await anonymous(`${restore} --include-users`)).toMatchObject(exitWith(4, "--enable"));
  await printed(anonymous(`${restore} --include-users --enable`));
  expect(await statusOf(open.node("n1"))).toBe(401);
});
