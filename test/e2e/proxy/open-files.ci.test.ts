import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { send } from "../../support/http/raw-http.ts";
import { needs } from "../../support/needs.ts";
import { HAPROXY, NGINX } from "../../support/proxy/proxy-programs.ts";
import { startProxyWithStubs } from "../../support/proxy/proxy-with-stubs.ts";
import type { ProxyProgram } from "../../support/proxy/proxy.ts";

/** The file of 0.10.0 starts under this limit, which is less than today's `maxconn` asks for. */
const OPEN_FILES_MAX = 5_100;

test.skipIf(!needs("haproxy") || !needs("prlimit") || !needs("setpriv"))(
  `HAProxy starts and forwards a write under ulimit -n ${OPEN_FILES_MAX}`,
  async () => {
    // Root could raise its limit again.
    const unprivileged =
      process.getuid?.() === 0 ? ["setpriv", "--bounding-set=-sys_resource"] : [];
    const limited: ProxyProgram = {
      ...HAPROXY,
      program: "prlimit",
      args: (directory, conf) => [
        `--nofile=${OPEN_FILES_MAX}`,
        ...unprivileged,
        HAPROXY.program,
        ...HAPROXY.args(directory, conf),
      ],
    };
    const { port } = await startProxyWithStubs(limited, () => ({ status: 204 }));

    const { status } = await send({ port, method: "PUT", target: "/v1/kv/b/k" });

    expect(status).toBe(204);
  },
);

test.skipIf(!needs("nginx") || !needs("prlimit"))(
  "nginx raises a soft limit of 1,024 to more than its connections need",
  async () => {
    const limited: ProxyProgram = {
      ...NGINX,
      program: "prlimit",
      args: (directory, conf) => ["--nofile=1024:", NGINX.program, ...NGINX.args(directory, conf)],
    };
    const { proxy } = await startProxyWithStubs(limited, () => ({ status: 204 }));

    const [worker] = readFileSync(`/proc/${proxy.pid}/task/${proxy.pid}/children`, "utf8").split(
      " ",
    );

    await eventually(() =>
      expect(readFileSync(`/proc/${worker}/limits`, "utf8")).toMatch(/open files +9620 /),
    );
  },
);

test.skipIf(!needs("nginx"))("nginx logs that it has no descriptors left, but no key", async () => {
  const { proxy, port } = await startProxyWithStubs(NGINX, () => "hang", {
    edits: [
      ["worker_processes auto;", 1, "worker_processes 1;"],
      ["worker_rlimit_nofile 9620;", 1, "worker_rlimit_nofile 64;"],
    ],
  });

  // All descriptors go to connections, so that none is left for the request on the first.
  using sockets = new DisposableStack();
  const open = () => sockets.adopt(connect(port, "127.0.0.1"), (it) => it.destroy());
  const first = open();
  await once(first, "connect");
  for (let left = 64; left > 0; left--) open().on("error", () => undefined);
  await eventually(async () => expect(await proxy.output()).toContain("accept4() failed"));

  first.write("PUT /v1/kv/b/secret HTTP/1.1\r\nHost: localhost\r\n\r\n");

  await eventually(async () => expect(await proxy.output()).toContain("socket() failed (24: "));
  expect(await proxy.output()).not.toContain("secret");
});
