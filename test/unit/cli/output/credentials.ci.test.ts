// A password in a URL or an address appears in no message, wherever it was typed.
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { inspect } from "node:util";
import { describe, expect, test } from "vitest";
import { KeyvQuorate } from "../../../../src/client/adapters/keyv.ts";
import { KvClient } from "../../../../src/client/client.ts";
import { parseConfig } from "../../../../src/core/config/parse-config.ts";
import { redactEntry, redactUrl } from "../../../../src/core/redact-url.ts";
import { kv } from "../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";
import { FakeNode } from "../../../support/fakes/fake-node.ts";
import { errorOf } from "../../client/support.ts";

const PASSWORDS = ["s3cret", ..."@/,#?=:[ ".split("").map((it) => `s3c${it}r3t`), "s3c@r3t,x"];
const LEAK = /s3c|r3t/i;
/** Nothing listens on port 1. */
const urlsOf = (...prefixes: readonly string[]): readonly string[] =>
  prefixes.flatMap((prefix) => PASSWORDS.map((password) => `${prefix}:${password}@127.0.0.1:1`));
const URLS = urlsOf("http://shop", "shop", "redis://", "http://127.0.0.1:1,https://shop");

/** Everything that a logger would print of the error, including its causes. */
function thrownBy(action: () => unknown): string {
  try {
    action();
  } catch (error) {
    return inspect(error, { depth: null });
  }
  throw new Error("nothing was thrown");
}

async function outputOf(argv: readonly string[], env = {}): Promise<string> {
  const { stdout, stderr } = await kv(argv, { env });
  return String(stdout) + stderr;
}

test.each([
  ["https://a.example:1/path", "https://a.example:1/path"],
  ["https://shop:p@ss/w,o#rd@a.example:1", "https://***@a.example:1"],
  ["shop:password@a.example:1", "***@a.example:1"],
  ["https://a.example?token=secret", "https://a.example?***"],
  ["https://a.example?password=se@cret", "https://***"],
])("%s is shown as %s", (url, shown) => {
  expect(redactUrl(url)).toBe(shown);
});

test("a list with a password field shows no entry after it", () => {
  expect(redactEntry("r3t/", "a.example:1,password=s3c,r3t/")).toBe("a.example:1,***");
});

describe("the client", () => {
  test("does not quote the URL of a health check that fails", async () => {
    await using node = await FakeNode.open(() => "reset");
    const url = node.url.replace("//", "//:s3cret@");
    await using client = new KvClient({ endpoints: url });
    const error = await errorOf(client.admin.ready(url));
    expect(inspect(error, { depth: null })).not.toMatch(LEAK);
  });

  test("refuses an endpoint with credentials, and names the option token", () => {
    for (const url of URLS) {
      for (const endpoints of [url, [url]]) {
        const error = thrownBy(() => new KvClient({ endpoints }));
        expect(error, url).toContain("the option token");
        expect(error).not.toMatch(LEAK);
      }
    }
  });

  test("does not quote a URL that takes the place of an adapter's options", () => {
    for (const url of URLS) expect(thrownBy(() => new KeyvQuorate(url as never))).not.toMatch(LEAK);
  });
});

test.each(["listen", "peerListen", "peers", "corsOrigins", "publicNames"])(
  "a node does not quote a password in its option %s",
  (name) => {
    for (const url of [...URLS, ...urlsOf("n1=shop", "n1@a=a:1,n2@b=https://shop")]) {
      const origins = { flags: new Map(), variables: new Map([[name, url]]), file: new Map() };
      expect(thrownBy(() => parseConfig(origins))).not.toMatch(LEAK);
    }
  },
);

describe("kv", () => {
  test.each([
    "get k",
    "status",
    "debug profile cpu",
    "proxy-config nginx",
    "test heal --nemesis dev",
    "test run --workload register",
  ])("%s refuses an endpoint with credentials, and names --token-file", async (command) => {
    for (const url of URLS) {
      const output = await outputOf(command.split(" "), { KV_ENDPOINTS: url });
      expect(output, url).not.toMatch(LEAK);
      expect(output, url).toContain("--token-file");
    }
  });

  test.each([
    "URL",
    "get k --endpoint=URL",
    "get k -o URL",
    "get k --token-file URL",
    "import URL",
    "member add URL",
    "member add n4=URL",
    "plan make --add n4=URL",
    "profile save a -e URL",
    "config show -e URL",
    "config show -e URL -o json",
  ])("%s does not print the password", async (command) => {
    for (const url of URLS) {
      const output = await outputOf(command.split(" ").map((word) => word.replace("URL", url)));
      expect(output, url).not.toMatch(LEAK);
      // A valid URL of a Redis is used, and the error then names only the server's address.
      const isUsed = command === "import URL" && url.startsWith("redis://") && URL.canParse(url);
      expect(output, url).toContain(isUsed ? "the Redis at 127.0.0.1:1:" : "***");
    }
  });

  test.each(["import URL", "import rows URL", "get k --token-file URL"])(
    "%s does not print the password of a connection string",
    async (command) => {
      const forms = [
        "127.0.0.1:1,password=PW,ssl=True",
        "rediss://127.0.0.1:1,password=PW,ssl=True",
        "rediss://127.0.0.1,password=PW",
        "unix:///run/redis.sock?db=0&password=PW",
        "host=127.0.0.1;Password=PW",
      ];
      for (const url of forms.flatMap((form) => PASSWORDS.map((it) => form.replace("PW", it)))) {
        const output = await outputOf(command.split(" ").map((word) => word.replace("URL", url)));
        expect(output, url).not.toMatch(LEAK);
        expect(output.includes("REDISCLI_AUTH"), url).toBe(command === "import URL");
      }
    },
  );

  test("import does not print a password that precedes an address", async () => {
    expect(await outputOf(["import", "s3cret@127.0.0.1:1"])).not.toMatch(LEAK);
  });

  test("import reads a file whose name looks like an address", async () => {
    const file = join(temporaryFolder(), "12:00@east,password=no.jsonl");
    await writeFile(file, '{"key":"a","value":"1"}');
    const argv = ["import", file, "--dry-run", "-e", await FakeNode.closedUrl()];
    expect(await outputOf(argv)).toContain("would import 1");
  });

  test.each(["redis", "etcd"])("the driver %s does not print the password", async (name) => {
    for (const url of urlsOf("wrong://shop")) {
      const argv = ["test", "run", "--workload", "register", "--driver", name, "-e", url];
      const output = await outputOf(argv);
      expect(output, url).toContain("not 'wrong://***");
      expect(output, url).not.toMatch(LEAK);
    }
  });

  test("does not print the start of a password that is too long to be quoted in full", async () => {
    const output = await outputOf(["member", "rm", `https://a:${"s3cret".repeat(20)}@b`]);
    expect(output).toContain("'https://***@b' is not a node id");
    expect(output).not.toMatch(LEAK);
  });

  test("accepts a password without a user name, and does not print it", async () => {
    const env = { XDG_CONFIG_HOME: temporaryFolder() };
    await kv(["profile", "save", "a", "-e", "http://:s3cret@127.0.0.1:1"], { env });
    for (const command of ["profile ls", "profile ls -o json", "status --profile a -o json"]) {
      const output = await outputOf(command.split(" "), env);
      expect(output, command).toContain("127.0.0.1:1");
      expect(output, command).not.toMatch(LEAK);
    }
  });
});

test("the error for too many arguments counts them, and repeats none", async () => {
  expect(await outputOf(["put", "password", "s3c", "r3t\nr3t"])).toBe(
    "kv: too many arguments for 'put'. Expected 2 arguments but got 3.\n(--help explains the command)\n",
  );
});
