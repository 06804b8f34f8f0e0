// Client settings from flags, environment variables and profiles (named settings, like kubectl contexts).
// Exit codes: 2 usage error.
import {
  chmod,
  mkdir,
  mkdtemp,
  readFile,
  readdir,
  stat,
  symlink,
  writeFile,
} from "node:fs/promises";
import { join, relative } from "node:path";
import { beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { DevLock } from "../../../../src/cli/dev/lock.ts";
import { effectiveSettings } from "../../../../src/cli/settings/effective.ts";
import { parseProfiles, profilesText } from "../../../../src/cli/settings/profiles.ts";
import type { SettingName } from "../../../../src/cli/settings/table.ts";
import { FakeNode, storesValues } from "../../../support/fakes/fake-node.ts";
import { kv } from "../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

let home = "";
let file = "";
let env: Readonly<Record<string, string>> = {};

beforeEach(() => {
  home = temporaryFolder();
  file = join(home, "kv", "profiles.json");
  env = { XDG_CONFIG_HOME: home };
});

async function settings(argv: readonly string[], variables = env) {
  const { stdout } = await kv(["config", "show", ...argv, "-o", "jsonl"], { env: variables });
  const lines = stdout.toString().trim().split("\n");
  return Object.fromEntries(
    lines.map((line) => {
      const { name, ...rest } = JSON.parse(line) as { name: string };
      return [name, rest];
    }),
  );
}

test("after kv init has added a cluster, a person must choose the default, and a script keeps it", async () => {
  await using production = await FakeNode.open(storesValues());
  await kv(["profile", "save", "prod", "-e", production.url], { env });
  await kv(["profile", "use", "prod"], { env });
  expect((await kv(["init", join(home, "staging"), "127.0.0.1"], { env })).exitCode).toBe(0);
  const put = (terminal: boolean) => kv(["put", "k", "v"], { env, terminal });
  const { exitCode, stderr } = await put(true);
  expect([exitCode, stderr]).toEqual([2, expect.stringContaining("kv profile use staging")]);
  expect(production.requests).toEqual([]);
  expect((await put(false)).exitCode).toBe(0);
  await kv(["profile", "use", "prod"], { env });
  expect((await put(true)).exitCode).toBe(0);
});

describe("an empty variable", () => {
  test.each(["KV_PROFILE", "KV_ENDPOINTS", "KV_BUCKET"])(
    "%s does not fall back to the default profile",
    async (variable) => {
      await using production = await FakeNode.open(storesValues());
      await kv(["profile", "save", "production", "-e", production.url], { env });
      await kv(["profile", "use", "production"], { env });
      const { exitCode, stderr } = await kv(["del", "k"], { env: { ...env, [variable]: "" } });
      expect([exitCode, stderr]).toEqual([2, expect.stringContaining(`${variable} is empty`)]);
      expect(production.requests).toEqual([]);
    },
  );

  test("is harmless if a flag replaces it, or the command does not use it", async () => {
    await using node = await FakeNode.open(storesValues());
    const empty = { env: { ...env, KV_PROFILE: "", KV_ENDPOINTS: "", KV_BUCKET: "" } };
    expect((await kv(["put", "k", "v", "-b", "b", "-e", node.url], empty)).exitCode).toBe(0);
    expect((await kv(["status", "-e", node.url], empty)).stderr).not.toContain("is empty");
    expect((await kv(["version"], empty)).exitCode).toBe(0);
    expect((await kv(["backup", "verify", "/no/file"], empty)).stderr).toContain("/no/file");
  });
});

describe("effective settings", () => {
  test("a flag overrides an environment variable, which overrides the profile, which overrides the default", () => {
    const levels = ["flag", "variable", "profile", "default"] as const;
    for (const [at, expected] of levels.entries()) {
      // Each round sets the bucket at the expected level and at all weaker ones.
      const has = (level: (typeof levels)[number]) => levels.indexOf(level) >= at;
      const [bucket] = effectiveSettings({
        flags: new Map(has("flag") ? [["bucket", "by-flag"]] : []),
        env: has("variable") ? { KV_BUCKET: "by-variable" } : { KV_BUCKET: "" },
        profile: {
          name: "p",
          file: "/f",
          isExplicit: false,
          texts: new Map<SettingName, string>(has("profile") ? [["bucket", "by-profile"]] : []),
        },
      }).filter(({ name }) => name === "bucket");
      expect(bucket?.origin).toBe(expected);
      expect(bucket?.value).toBe(expected === "default" ? "default" : `by-${expected}`);
    }
  });

  test("the settings of a profile override environment variables if --profile selects it, but not if KV_PROFILE does", async () => {
    await kv(["profile", "save", "p", "-e", "http://staging:1"], { env });
    const variables = { ...env, KV_ENDPOINTS: "http://production:1", KV_BUCKET: "b" };
    expect(await settings(["--profile", "p"], variables)).toMatchObject({
      endpoints: { value: "http://staging:1", from: "profile p" },
      bucket: { value: "b", from: "KV_BUCKET" },
    });
    const used = await settings([], { ...variables, KV_PROFILE: "p" });
    expect(used["endpoints"]).toMatchObject({ from: "KV_ENDPOINTS" });
  });

  test("kv config show --origin names the flag, variable or profile that each setting comes from", async () => {
    await kv(["profile", "save", "p", "--timeout", "70", "-b", "carts"], { env });
    const argv = ["config", "show", "--origin", "-o", "table"];
    const shown = await kv(argv, { env: { ...env, KV_PROFILE: "p", KV_BUCKET: "b" } });
    expect(shown.stdout.toString()).toMatch(/^SETTING +VALUE +FROM/);
    expect(shown.stdout.toString()).toMatch(/^endpoints +http:\/\/127\.0\.0\.1:7080 +default /m);
    expect(shown.stdout.toString()).toMatch(/^bucket +b +KV_BUCKET /m);
    expect(shown.stdout.toString()).toMatch(/^timeout +70 +profile p /m);
    expect(shown.stdout.toString()).toMatch(/^output +table +--output /m);
    expect(shown.stderr).toBe(`kv: profile p is in ${file}\n`);
    const plain = await kv(["config", "show"], { env });
    expect(plain.stdout.toString()).toMatch(/^SETTING +VALUE\n/);
    expect(plain.stdout.toString()).toMatch(/^timeout +depends on the command /m);
  });

  test("kv config show -o json prints each setting's value and origin", async () => {
    const { stdout } = await kv(["config", "show", "-o", "json"], { env: { KV_TIMEOUT: "9" } });
    expect(JSON.parse(stdout.toString())).toEqual({
      profile: null,
      settings: {
        endpoints: { value: "http://127.0.0.1:7080", origin: "default", from: null },
        ca: { value: null, origin: "default", from: null },
        cert: { value: null, origin: "default", from: null },
        key: { value: null, origin: "default", from: null },
        tokenFile: { value: null, origin: "default", from: null },
        bucket: { value: "default", origin: "default", from: null },
        timeout: { value: 9, origin: "variable", from: "KV_TIMEOUT" },
        output: { value: "json", origin: "flag", from: "--output" },
      },
    });
  });

  test.for([
    ["KV_TIMEOUT", "soon", "a whole number of milliseconds from 1"],
    ["KV_OUTPUT", "xml", "one of table, json, jsonl"],
    ["KV_ENDPOINTS", " , ", "a list of URLs, separated by commas"],
  ] as const)(
    "the invalid variable %s=%s is a usage error, unless a flag overrides it",
    async (row) => {
      const [variable, text, form] = row;
      const wrong = { ...env, [variable]: text };
      const result = await kv(["config", "show"], { env: wrong });
      expect(result.exitCode).toBe(2);
      expect(result.stderr).toContain(`${variable}: '${text}' is not valid for `);
      expect(result.stderr).toContain(form);
      const flags = ["--timeout", "1", "-o", "json", "-e", "n1:1"];
      expect((await kv(["config", "show", ...flags], { env: wrong })).exitCode).toBe(0);
    },
  );
});

describe("a command", () => {
  test("uses the profile's endpoints, bucket, timeout and output format", async () => {
    await using node = await FakeNode.open(storesValues());
    const flags = ["-e", node.url, "-b", "carts", "--timeout", "1000", "-o", "json"];
    await kv(["profile", "save", "p", ...flags], { env });
    const put = await kv(["put", "k", "v", "--profile", "p"], { env });
    expect(JSON.parse(put.stdout.toString())).toMatchObject({ bucket: "carts", key: "k" });
    // "aw" is the key "k" in base64url.
    expect(node.requests[0]?.path).toBe("/v1/kv64/carts/aw");
    // The node gets less than the 1,000 ms, so that its response arrives in time.
    expect(node.requests[0]?.query.get("timeout")).toMatch(/^(8[5-9]\d|900)$/);
  });

  test("prefers --profile, then KV_PROFILE, then the current profile; 'none' disables profiles", async () => {
    for (const name of ["a", "b", "c"]) await kv(["profile", "save", name, "-b", name], { env });
    const bucketOf = async (argv: readonly string[], variables = {}) =>
      (await settings(argv, { ...env, ...variables }))["bucket"];
    expect(await bucketOf([])).toMatchObject({ value: "default" });
    await kv(["profile", "use", "a"], { env });
    expect(await bucketOf([])).toEqual({ value: "a", origin: "profile", from: "profile a" });
    expect(await bucketOf([], { KV_PROFILE: "b" })).toMatchObject({ value: "b" });
    expect(await bucketOf(["--profile", "c"], { KV_PROFILE: "b" })).toMatchObject({ value: "c" });
    expect(await bucketOf(["--profile", "none"])).toMatchObject({ value: "default" });
    await kv(["profile", "use", "none"], { env });
    expect(await bucketOf([])).toMatchObject({ value: "default" });
  });

  test("fails on a missing profile only if it needs to contact a node", async () => {
    const missing = { ...env, KV_PROFILE: "gone" };
    const get = await kv(["get", "k"], { env: missing });
    expect(get.exitCode).toBe(2);
    expect(get.stderr).toContain("there is no profile 'gone'; there are none yet");
    expect((await kv(["version"], { env: missing })).exitCode).toBe(0);
    expect((await kv(["profile", "ls"], { env: missing })).exitCode).toBe(0);
  });
});

describe("kv profile", () => {
  test("save exits with 2 if it cannot create the folder", async () => {
    const nowhere = { XDG_CONFIG_HOME: "/proc/none" };
    const result = await kv(["profile", "save", "a", "-b", "carts"], { env: nowhere });
    expect(result.exitCode).toBe(2);
    expect(result.stderr).toContain("cannot write '/proc/none/kv/profiles.json'");
  });

  test("ls lists the profiles and marks the current one; after it is removed, none is marked", async () => {
    await kv(["profile", "save", "b", "-b", "carts"], { env });
    await kv(["profile", "save", "a", "-e", "n1:1,n2:1", "--timeout", "7"], { env });
    await kv(["profile", "use", "a"], { env });
    const table = await kv(["profile", "ls"], { env });
    // Columns after the name: endpoints, ca, cert, key, token file, bucket, timeout, output.
    expect(table.stdout.toString()).toMatch(/^ +b +- +- +- +- +- +carts +- +-$/m);
    expect(table.stdout.toString()).toMatch(/^\* +a +n1:1,n2:1 +- +- +- +- +- +7 +-$/m);
    expect((await kv(["profile", "rm", "a"], { env })).exitCode).toBe(0);
    const json = await kv(["profile", "ls", "-o", "json"], { env });
    expect(JSON.parse(json.stdout.toString())).toEqual({
      profiles: [{ name: "b", current: false, settings: { bucket: "carts" } }],
    });
  });

  test("save stores absolute paths, so that a profile works from any folder", async () => {
    const ca = join(home, "ca.pem");
    await writeFile(ca, "");
    await kv(["profile", "save", "a", "--ca", relative(".", ca)], { env });
    expect((await settings(["--profile", "a"]))["ca"]).toMatchObject({ value: ca });
  });

  test("save gives the file mode 0600 and its folder 0700", async () => {
    await kv(["profile", "save", "a", "-b", "x"], { env });
    await chmod(file, 0o644);
    await kv(["profile", "save", "b", "-b", "x"], { env });
    expect(((await stat(file)).mode & 0o777).toString(8)).toBe("600");
    expect(((await stat(join(home, "kv"))).mode & 0o777).toString(8)).toBe("700");
    expect(await readdir(join(home, "kv"))).toEqual(["profiles.json"]);
  });

  test("save falls back from XDG_CONFIG_HOME to HOME, and fails clearly without either", async () => {
    // A relative XDG_CONFIG_HOME is ignored.
    await kv(["profile", "save", "a", "-b", "x"], { env: { HOME: home, XDG_CONFIG_HOME: "rel" } });
    expect(await readdir(join(home, ".config", "kv"))).toEqual(["profiles.json"]);
    const nowhere = await kv(["profile", "save", "a", "-b", "x"]);
    expect(nowhere.exitCode).toBe(2);
    expect(nowhere.stderr).toContain("there is no directory for profiles");
  });

  test("save writes through a symlink instead of replacing it", async () => {
    await kv(["profile", "save", "a", "-b", "x"], { env });
    const linked = await mkdtemp(join(home, "linked-"));
    await mkdir(join(linked, "kv"));
    await symlink(file, join(linked, "kv", "profiles.json"));
    await kv(["profile", "save", "b", "-b", "y"], { env: { XDG_CONFIG_HOME: linked } });
    const { profiles } = parseProfiles(await readFile(file, "utf8"), file);
    expect([...profiles.keys()]).toEqual(["a", "b"]);
  });

  test.for([
    [["save", "none", "-b", "x"], "'none' cannot be the name of a profile"],
    [["save", "a/b", "-b", "x"], "'a/b' cannot be the name of a profile"],
    [["save", "a"], "nothing to save"],
    [["save", "a", "-e", "ftp://x"], "endpoint"],
    [["use", "a"], "there is no profile 'a'"],
    [["rm", "a"], "there is no profile 'a'"],
  ] as const)("%j exits with 2 and creates no file", async ([argv, message]) => {
    const result = await kv(["profile", ...argv], { env });
    expect(result.exitCode).toBe(2);
    expect(result.stderr).toContain(message);
    expect(await readdir(home, { recursive: true })).not.toContain("kv/profiles.json");
  });
});

describe("the profiles file", () => {
  test.for([
    ["", "JSON"],
    ['{"version":1,"profiles":{"a":{"bucket":"b"}}', "JSON"],
    ["[]", "it lacks an object"],
    ['{"version":2,"profiles":{}}', "its version is not 1"],
    ['{"version":1,"profiles":{},"aliases":{}}', "'aliases' is unknown"],
    ['{"version":1,"current":"b","profiles":{}}', "'current' is not one"],
    ['{"version":1,"profiles":{"a/b":{}}}', "'a/b' cannot be the name of a profile"],
    ['{"version":1,"profiles":{"a":{"colour":"red"}}}', "'colour' of 'a' is unknown"],
    ['{"version":1,"profiles":{"a":{"timeout":"x"}}}', "'timeout' of 'a' is not a whole number"],
    ['{"version":1,"profiles":{"a":{"timeout":5}}}', "'timeout' of 'a' is not a whole number"],
  ] as const)(
    "is left unchanged if corrupt, and commands exit with 2 and name the problem (content: %s)",
    async ([text, why]) => {
      await mkdir(join(home, "kv"));
      await writeFile(file, text);
      const commands = [
        ["get", "k"],
        ["profile", "ls"],
        ["profile", "save", "b", "-b", "x"],
        ["profile", "use", "a"],
        ["profile", "rm", "a"],
      ];
      for (const argv of commands) {
        const result = await kv(argv, { env });
        expect(result.exitCode).toBe(2);
        expect(result.stderr).toContain("the profiles file is damaged: ");
        expect(result.stderr).toContain(why);
        expect(result.stderr).toContain(file);
      }
      expect(await readFile(file, "utf8")).toBe(text);
      expect(await readdir(join(home, "kv"))).toEqual(["profiles.json"]);
      expect((await kv(["config", "show", "--profile", "none"], { env })).exitCode).toBe(0);
    },
  );

  test("round-trips through serialising and parsing", () => {
    const profiles = {
      current: "b",
      profiles: new Map([
        ["a", new Map<SettingName, string>([["endpoints", "n1:1, n2:2"]])],
        ["b", new Map<SettingName, string>([["timeout", "5"]])],
      ]),
    };
    expect(parseProfiles(profilesText(profiles), "f")).toEqual(profiles);
  });
});

describe("kv profile save under conflicts", () => {
  test("exits with 2 and leaves the file unchanged if another writer holds the lock", async () => {
    await kv(["profile", "save", "a", "-b", "x"], { env });
    const before = await readFile(file, "utf8");
    await writeFile(`${file}.lock`, "half");
    const result = await kv(["profile", "save", "b", "-b", "y"], { env });
    expect(result.exitCode).toBe(2);
    expect(result.stderr).toContain(`remove ${file}.lock and try again`);
    expect(await readFile(file, "utf8")).toBe(before);
    expect(await readFile(`${file}.lock`, "utf8")).toBe("half");
  });

  test("loses no successful save among 20 concurrent ones", async () => {
    await kv(["profile", "save", "p0", "-b", "x"], { env });
    const names = Array.from({ length: 20 }, (_, at) => `p${at + 1}`);
    const result = await Promise.all(
      names.map((name) => kv(["profile", "save", name, "-b", "x"], { env })),
    );
    const saved = names.filter((_, at) => result[at]?.exitCode === 0);
    const { profiles } = parseProfiles(await readFile(file, "utf8"), file);
    expect([...profiles.keys()].toSorted()).toEqual(["p0", ...saved].toSorted());
    expect(saved.length).toBeGreaterThan(0);
  });

  test("exits with 2 if the path of the profiles folder is a regular file", async () => {
    await writeFile(join(home, "kv"), "");
    const result = await kv(["profile", "save", "a", "-b", "x"], { env });
    expect(result.exitCode).toBe(2);
    expect(result.stderr).toContain(`cannot write '${file}'`);
  });
});

describe("beside a running kv dev", () => {
  const FIRST = "http://127.0.0.1:7080";
  const ALL = [FIRST, "http://127.0.0.1:7081", "http://127.0.0.1:7082"];

  async function holdLock(urls: readonly string[]): Promise<void> {
    await mkdir(join(home, "data"));
    const lock = await DevLock.acquire(join(home, "data/dev.lock"), urls.join(", "));
    onTestFinished(() => lock.release());
    env = { ...env, PWD: home };
  }

  test("all its nodes are the default endpoints, and any setting overrides them", async () => {
    await holdLock(ALL);
    expect(await settings([])).toMatchObject({ endpoints: { value: ALL.join(), from: "kv dev" } });
    expect(await settings([], { ...env, KV_ENDPOINTS: FIRST })).toMatchObject({
      endpoints: { value: FIRST },
    });
  });

  test("a command does not go to the default profile's cluster unless it names that profile", async () => {
    await using production = await FakeNode.open(storesValues());
    await kv(["profile", "save", "prod", "-e", production.url], { env });
    await kv(["profile", "use", "prod"], { env });
    await holdLock(ALL);
    const { exitCode, stderr } = await kv(["put", "k", "v"], { env });
    expect([exitCode, stderr]).toEqual([2, expect.stringContaining("none for kv dev, or prod")]);
    expect(production.requests).toEqual([]);
    expect((await kv(["put", "k", "v", "--profile", "prod"], { env })).exitCode).toBe(0);
    const named = { ...env, KV_PROFILE: "prod" };
    expect((await kv(["put", "k", "v"], { env: named })).exitCode).toBe(0);
    expect(await settings(["--profile", "none"])).toMatchObject({ endpoints: { from: "kv dev" } });
  });

  test("kv proxy-config still lists only the default endpoint", async () => {
    await holdLock(ALL);
    const { stdout } = await kv(["proxy-config", "haproxy", "--listen", "localhost:8080"], { env });
    expect(new Set(stdout.toString().match(/127\.0\.0\.1:708\d/g))).toEqual(
      new Set(["127.0.0.1:7080"]),
    );
  });

  test.each([
    ["other ports", ["http://127.0.0.1:9000", "http://127.0.0.1:9001"]],
    ["another machine", [FIRST, "http://other.test:7081"]],
  ])("a lock that names %s is ignored", async (_, urls) => {
    await holdLock(urls);
    expect(await settings([])).toMatchObject({ endpoints: { value: FIRST, from: null } });
  });

  test("the lock of a kv dev that has crashed is ignored", async () => {
    await holdLock(ALL);
    const holder = { pid: 1, command: "kv dev", serves: ALL.join(", ") };
    await writeFile(join(home, "data/dev.lock"), JSON.stringify(holder));
    expect(await settings([])).toMatchObject({ endpoints: { value: FIRST } });
  });
});
