import { mkdtemp, rm } from "node:fs/promises";
import { Pool } from "undici";
import { NGINX } from "../../test/support/front/front-programs.ts";
import { applyEdit } from "../../test/support/front/front.ts";
import { NODE_NAMES, tlsEdits } from "../../test/support/front/tls-edits.ts";
import type { ProxyFiles } from "../../test/support/front/tls-edits.ts";
import { startCluster } from "../../test/support/processes/cluster.ts";
import type { Cluster } from "../../test/support/processes/cluster.ts";
import { freePorts } from "../../test/support/processes/free-ports.ts";
import { folderPrefix } from "../../test/support/processes/leftovers.ts";
import { setUpCredentials } from "../contenders/credentials.ts";
import { frontedConf, startNginx } from "../contenders/nginx.ts";
import { KV_FLAGS } from "../contenders/quorate.ts";
import type { Application } from "../steady/application.ts";
import { ProxiedApplication } from "./proxied-application.ts";

const CONNECTIONS = 64;

export interface OperatedClusterOptions {
  /** The `kv` command with which the operator creates users. */
  readonly kv: string;
  /** What `node` runs as `kv` at the next start of a node. */
  readonly main: (id: string) => string;
  readonly nginxConf: string;
}

/**
 * Three nodes with the full setup of the operations manual: a secret, certificates, users, and
 * nginx in front, which clients also reach over TLS.
 */
export interface OperatedCluster extends AsyncDisposable {
  readonly cluster: Cluster;
  /** Authenticates as a user with write access. */
  readonly application: Application;
  /** Variables of the operator's shell. */
  readonly operator: Readonly<Record<string, string>>;
}

export async function startOperatedCluster(
  options: OperatedClusterOptions,
): Promise<OperatedCluster> {
  const opened: (() => Promise<unknown>)[] = [];
  const close = async (): Promise<void> => {
    for (const end of opened.splice(0).toReversed()) await end();
  };
  try {
    const parts = await open(options, (end) => opened.push(end));
    return { ...parts, [Symbol.asyncDispose]: close };
  } catch (error) {
    await close();
    throw error;
  }
}

async function open(
  { kv: command, main, nginxConf }: OperatedClusterOptions,
  closeWith: (end: () => Promise<unknown>) => void,
): Promise<Omit<OperatedCluster, typeof Symbol.asyncDispose>> {
  const folder = await mkdtemp(folderPrefix("test"));
  closeWith(() => rm(folder, { recursive: true, force: true }));
  const { authority, ca, ada, token, nodeEnv } = await setUpCredentials(folder, command);

  const cluster = await startCluster({
    nodes: 3,
    execArgv: KV_FLAGS,
    main,
    nodeEnv,
  });
  closeWith(() => cluster.stop());

  const [port = 0] = await freePorts(1);
  const url = `https://127.0.0.1:${port}`;
  const hosts = cluster.urls.map((node) => new URL(node).host);
  const plain = frontedConf(nginxConf, { port, hosts });
  const nginx = await startNginx(
    withTls(plain, { ca: authority.ca, ...authority.issue(NODE_NAMES, "nginx") }),
    url,
  );
  closeWith(() => nginx.stop());
  const pool = new Pool(url, { connections: CONNECTIONS, connect: { ca } });
  closeWith(() => pool.close());
  const operator = {
    KV_ENDPOINTS: cluster.urls.join(),
    KV_CA: authority.ca,
    KV_CERT: ada.cert,
    KV_KEY: ada.key,
  };
  const application = new ProxiedApplication(pool, { authorization: `Bearer ${token}` });
  return { cluster, application, operator };
}

/** The edits of the operations manual, and those by which nginx speaks TLS to clients. */
function withTls(conf: string, files: ProxyFiles): string {
  const { cert, key } = files;
  return tlsEdits(NGINX, files)
    .reduce(applyEdit, conf)
    .replace(
      /listen (\S+);/,
      `listen $1 ssl; ssl_certificate ${cert}; ssl_certificate_key ${key};`,
    );
}
