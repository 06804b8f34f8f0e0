import { expect, test } from "vitest";
import { send } from "../../support/http/raw-http.ts";
import { needs } from "../../support/needs.ts";
import { HAPROXY } from "../../support/proxy/proxy-programs.ts";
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
