// `kv proxy-config`, which generates nginx and HAProxy configurations.
// Exit codes: 2 usage error, 5 unavailable, 8 unreachable.
import { describe, expect, test } from "vitest";
import { nginxUpstreams } from "../../../../src/cli/proxy/nginx-upstreams.ts";
import { FakeNode, problem } from "../../../support/fakes/fake-node.ts";
import { statusOf } from "../../../support/processes/cluster-status.ts";
import { kv } from "../../../support/processes/shell.ts";
import { parseResolvers } from "../../../../src/cli/proxy/host-names.ts";
import { addressText } from "../../../../src/core/address.ts";

function proxyConfig(line: string): ReturnType<typeof kv> {
  return kv(["proxy-config", "--listen", "127.0.0.1:8080", ...line.split(" ")]);
}

/**
 * The [own, partner, retry] addresses of each node, from its two lines in the nginx configuration:
 * `upstream first_kv1 { server OWN …; server PARTNER …; … }` and `upstream second_kv1 { server RETRY …; }`.
 */
function attemptsOf(text: string): readonly (readonly string[])[] {
  const groups = new Map<string, string[]>();
  for (const [line, name = ""] of text.matchAll(/upstream \w+_(kv\d+) .*/g)) {
    groups.set(name, [
      ...(groups.get(name) ?? []),
      ...(line.match(/(?<=server )\S+(?![^;]*backup)/g) ?? []),
    ]);
  }
  return [...groups.values()];
}

test.each([
  ["-e a:1", 300, 1_050],
  ["-e a:1,a:2,a:3,a:4,a:5", 500, 1_750],
  ["-e a:1 --requests-max 64", 64, 64],
])(
  "with %s, nginx limits a surge to %i requests, and HAProxy to %i",
  async (flags, ofNginx, ofHaproxy) => {
    const [nginx, haproxy] = await Promise.all(
      ["nginx", "haproxy"].map((proxy) => proxyConfig(`${proxy} ${flags}`)),
    );
    expect(nginx?.stdout.toString()).toContain(`limit_conn kv_requests ${ofNginx};`);
    expect(haproxy?.stdout.toString()).toContain(`setenv KV_REQUESTS_MAX ${ofHaproxy} `);
  },
);

describe("nginx's upstream groups", () => {
  test.each([3, 4, 7, 64])(
    "spread first attempts and retries evenly over %i nodes, and never send a request to one node twice",
    (length) => {
      const nodes = Array.from({ length }, (_, port) => ({ address: { host: "h", port } }));
      const attempts = attemptsOf(nginxUpstreams({ nodes }).join("\n"));
      for (const addresses of attempts) expect(new Set(addresses).size).toBe(3);
      for (const role of [0, 1, 2])
        expect(new Set(attempts.map((one) => one[role])).size).toBe(length);
    },
  );

  test.each(["aaabbcc", "aab", "aaabbb"])(
    "retry in another zone if the zones are %s (one letter per node)",
    (zones) => {
      // The zone is also the host name, so an address begins with its zone.
      const nodes = zones.split("").map((zone, port) => ({ address: { host: zone, port }, zone }));
      const attempts = attemptsOf(nginxUpstreams({ nodes }).join("\n"));
      expect(attempts.filter(([own, , retry]) => own?.[0] !== retry?.[0])).toHaveLength(
        zones.length,
      );
    },
  );

  test.each(["aaabbcc", "aaabbb"])("retry outside the partner's zone too: %s", (zones) => {
    const nodes = zones.split("").map((zone, port) => ({ address: { host: zone, port }, zone }));
    const attempts = attemptsOf(nginxUpstreams({ nodes }).join("\n"));
    expect(attempts.filter(([, partner, retry]) => partner?.[0] === retry?.[0])).toEqual([]);
  });
});

test("kv proxy-config applies its flags, and prints a header with a command that reproduces the file", async () => {
  const { stdout } = await proxyConfig(
    "nginx -e https://a,https://b:1 --cert /operator.pem --listen h:443 --tls-cert /site.pem --upstream-ca /ca.pem " +
      "--upstream-cert /p.pem --upstream-key /p.key --request-timeout-ms 4000 --request-timeout-max-ms 60000",
  );
  const text = stdout.toString();
  for (const part of [
    "server a:443 ",
    "listen h:443 ssl;",
    " ssl_certificate_key /site.pem;",
    "proxy_ssl_trusted_certificate /ca.pem;",
    "proxy_ssl_certificate_key /p.key;",
    // The proxy waits longer than the nodes: 4,000 + 500 ms, and 60 + 1 s.
    "proxy_read_timeout 4500ms;",
    "proxy_read_timeout 61s;",
  ]) {
    expect(text).toContain(part);
  }
  // --cert is kv's own client certificate, which does not belong in the proxy's configuration.
  expect(text).not.toMatch(/operator\.pem|http:/);
  const again = await proxyConfig(/kv proxy-config (.*)/.exec(text)?.[1] ?? "");
  expect(again.stdout.toString()).toBe(text);
});

test.each([
  ["apache", "Allowed choices are nginx, haproxy"],
  ["nginx -e a:1,http://A:1", "several nodes have the address a:1"],
  ["nginx -e a:1/path", "--endpoints: 'a:1/path' is not an endpoint"],
  ["nginx -e a;b:1", "is not a valid address"],
  ["nginx -e a:1,https://b:1", "mix http:// and https://"],
  ["nginx -e https://a:1", "need --upstream-ca"],
  ["nginx --upstream-ca /ca.pem", "begin with https://"],
  ["nginx --upstream-name a;b", "must be a DNS name"],
  ["nginx --tls-key /k", "--tls-key needs --tls-cert"],
  ["nginx --tls-cert /$a", "only letters"],
  ["nginx --resolver dns.example.com", "--resolver: 'dns.example.com' is not an IP address"],
  ["nginx --resolver 127.0.0.1:0", "is not an IP address with an optional port"],
  ["nginx --nginx-version new", "such as 1.24.0"],
  ["haproxy --nginx-version 1.24", "--nginx-version is for nginx"],
  ["nginx --listen 65536", "from 1 to 65535"],
  ["nginx --listen a:b", "--listen: "],
  ["nginx --request-timeout-ms 30001", "--request-timeout-ms: "],
  ["haproxy --tls-cert /c --tls-key /k", "HAProxy reads a key from its certificate's file"],
])("kv proxy-config %s is a usage error", async (line, message) => {
  const { exitCode, stdout, stderr } = await proxyConfig(line);
  expect(stderr).toContain(message);
  expect([exitCode, stdout.toString()]).toEqual([2, ""]);
});

test.each([
  ["nginx", "may have no users"],
  ["haproxy --listen 9090", "--listen 127.0.0.1:9090"],
  ["nginx --listen 8443 --tls-cert /site.pem", "may have no users"],
  ["haproxy -e 192.0.2.1:1", "in plaintext"],
  ["nginx -e https://192.0.2.1:1 --upstream-ca /ca.pem", "in plaintext"],
])("kv proxy-config %s does not choose where to listen", async (line, message) => {
  const { exitCode, stdout, stderr } = await kv(["proxy-config", ...line.split(" ")]);
  expect(stderr).toContain(message);
  expect([exitCode, stdout.toString()]).toEqual([2, ""]);
});

test("a port alone is enough for HTTPS in front of nodes beyond loopback", async () => {
  const { stdout } = await proxyConfig("nginx -e 192.0.2.1:1 --listen 8443 --tls-cert /site.pem");
  expect(stdout.toString()).toContain("listen 8443 ssl;");
});

test.each(["nginx", "haproxy"])(
  "%s: names --public-names, unless it serves HTTPS",
  async (proxy) => {
    const line = `${proxy} -e 127.0.0.1:1,127.0.0.1:2`;
    expect((await proxyConfig(line)).stderr).toContain("--public-names");
    expect((await proxyConfig(`${line} --tls-cert /site.pem`)).stderr).toBe("");
  },
);

describe("kv proxy-config with host names", () => {
  // Nothing listens there, so the check of the names ends at once.
  const NAMES = "-e a.test:1,b.test:1 --resolver 127.0.0.1:1";

  test.each(["nginx", "haproxy"])(
    "warns that %s resolves them only once, unless it gets --resolver",
    async (proxy) => {
      const { stderr } = await proxyConfig(`${proxy} -e a.test:1,a.test:2,127.0.0.1:1`);
      expect(stderr).toMatch(/look up a.test only when it starts.*--resolver/);
      expect((await proxyConfig(`${proxy} -e 127.0.0.1:1,[::1]:1 -q`)).stderr).toBe("");
    },
  );

  test.each([
    ["1.22", true],
    ["1.9.15", true],
    ["1.27.2", true],
    ["1.27.3", false],
    ["1.27.10", false],
    ["1.28", false],
  ])("--nginx-version %s: warns, and does without upstream groups: %s", async (version, isOld) => {
    const { stdout, stderr } = await proxyConfig(`nginx ${NAMES} --nginx-version ${version}`);
    expect(stderr.includes("nginx before 1.27.3 cannot follow DNS")).toBe(isOld);
    expect(stdout.toString().includes("server a.test:1 resolve ")).toBe(!isOld);
  });

  test("accepts DNS servers with and without a port, in both IP versions", async () => {
    const { stdout } = await proxyConfig(
      "haproxy -e localhost:1,127.0.0.1:2 --resolver ::1,[::1]:54",
    );
    expect(stdout.toString()).not.toContain("resolvers");
    expect(parseResolvers("10.0.0.2,10.0.0.3:54,::1,[::2],[::3]:54").map(addressText)).toEqual([
      "10.0.0.2:53",
      "10.0.0.3:54",
      "[::1]:53",
      "[::2]:53",
      "[::3]:54",
    ]);
  });
});

describe("kv proxy-config --discover", () => {
  /** A node whose cluster listens on these addresses. null: that node is down. Ids with c are coordinator-only nodes. */
  function nodeOf(
    listens: Record<string, string | null>,
    transfer: object | null = null,
  ): Promise<FakeNode> {
    const ids = Object.keys(listens);
    const body = JSON.stringify({
      ...statusOf("n1"),
      transfer,
      members: ids
        .filter((id) => id.startsWith("n"))
        .map((id) => ({ id, zone: null, state: "connected", peerAddress: `${id}.test:7180` })),
      nodes: Object.entries(listens).map(([node, address]) =>
        address === null ? { node, reason: "connection refused" } : { node, process: { address } },
      ),
    });
    return FakeNode.open(() => ({ status: 200, body }));
  }

  test("replaces a wildcard listen address with the member's peer host, and warns if a node's host is unknown", async () => {
    await using node = await nodeOf({
      n1: "0.0.0.0:1",
      n2: "[::]:2",
      n3: "[::1]:3",
      c1: "c:4",
      c2: "0.0.0.0:5",
    });
    const { stdout, stderr } = await proxyConfig(`nginx --discover -e ${node.url}`);
    expect(stderr).toContain("whose host is unknown: c2.");
    expect(attemptsOf(stdout.toString()).map(([own]) => own)).toEqual([
      "n1.test:1",
      "n2.test:2",
      "[::1]:3",
      "c:4",
    ]);
  });

  test("fails if a member is down, unless that member is leaving", async () => {
    const listens = { n1: "a:1", n2: null };
    await using node = await nodeOf(listens);
    const failed = await proxyConfig(`nginx --discover -e ${node.url}`);
    expect(failed.stderr).toContain("the client address of n2 is unknown: connection refused");
    expect([failed.exitCode, failed.stdout.toString()]).toEqual([5, ""]);
    // A rebalance after which only n1 remains.
    await using shrinking = await nodeOf(listens, { to: ["n1"] });
    const { stdout } = await proxyConfig(`nginx --discover -e ${shrinking.url}`);
    expect(attemptsOf(stdout.toString())).toEqual([["a:1", "a:1"]]);
  });

  test("skips an endpoint that is a proxy, and exits with 8 if it is the only endpoint", async () => {
    await using proxy = await FakeNode.open(() => problem("route-not-found"));
    await using node = await nodeOf({ n1: "a:1" });
    expect((await proxyConfig(`nginx --discover -e ${proxy.url},${node.url}`)).exitCode).toBe(0);
    expect((await proxyConfig(`nginx --discover -e ${proxy.url}`)).exitCode).toBe(8);
  });
});
