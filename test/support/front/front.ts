import { spawn } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { chmod, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { PROJECT } from "../project.ts";

const PORT_TRIES_MAX = 3;
const POLL_MS = 10;
const POLLS_MAX = 1_000;

export interface FrontOptions {
  /** Client addresses of kv1, kv2 and kv3, each `host:port`. */
  readonly upstreams: readonly [string, string, string];
  /** Instead of the file's 2,500 ms, so that a test of a hung node is short. */
  readonly readTimeoutMs?: number;
  /** Instead of the file's 31 s for requests with a long `?timeout=`. */
  readonly longReadTimeoutMs?: number;
  /** Instead of HAProxy's 10 s for the headers of a request. */
  readonly headersTimeoutMs?: number;
  /** Additional edits to the configuration. */
  readonly edits?: readonly Edit[];
}

/** A text that must occur `times` times in the file (`all`: at least once), and what an operator would write instead. */
export type Edit = readonly [text: string, times: number | "all", replacement: string];

/** A reverse proxy, with the configuration that the project ships for it. */
export interface FrontProgram {
  readonly name: string;
  readonly program: string;
  /** The configuration file, relative to the project root. */
  readonly conf: string;
  readonly edits: (port: number, options: FrontOptions, logPort: number) => readonly Edit[];
  /** Runs the edited file, which has the same name in `directory`. */
  readonly args: (directory: string, conf: string) => readonly string[];
  /**
   * The access log, relative to `directory`. If undefined, lines are sent as datagrams to
   * `logPort`.
   */
  readonly accessLog?: string;
}

/** One line of the access log. */
type AccessLogEntry = Readonly<Record<string, string | number>>;

export interface Front {
  readonly url: string;
  readonly port: number;
  /** Waits for `count` lines, because a line is written after the client has its response. */
  accessLog(count: number): Promise<readonly AccessLogEntry[]>;
  /** Everything that the proxy has logged so far, JSON or not. */
  output(): Promise<string>;
  /** Applies more edits and reloads the configuration. Only nginx reloads on SIGHUP. */
  reload(edits: readonly Edit[]): Promise<void>;
  stop(): Promise<void>;
}

/**
 * Runs the real proxy with the shipped configuration, in its own directory.
 *
 * @throws with the proxy's error output if it does not start.
 */
export async function startFront(program: FrontProgram, options: FrontOptions): Promise<Front> {
  for (let portTry = 1; ; portTry += 1) {
    try {
      return await startOn(await freePort(), program, options);
    } catch (error) {
      // Another process may take the port between our check and the proxy's bind.
      const taken = error instanceof Error && /already in use/i.test(error.message);
      if (!taken || portTry === PORT_TRIES_MAX) throw error;
    }
  }
}

async function startOn(
  port: number,
  { name, program, conf, edits, args, accessLog }: FrontProgram,
  options: FrontOptions,
): Promise<Front> {
  let lines = "";
  const log = createSocket("udp4", (line) => (lines += `${line.toString().trimEnd()}\n`));
  log.bind(0, "127.0.0.1");
  await once(log, "listening");
  const edited = [...edits(port, options, log.address().port), ...(options.edits ?? [])].reduce(
    applyEdit,
    await readFile(join(PROJECT, conf), "utf8"),
  );
  const directory = await mkdtemp(join(tmpdir(), "quorate-front-"));
  await chmod(directory, 0o755); // workers of a root master run as nobody and keep bodies here
  await writeFile(join(directory, "front.conf"), edited);
  const child = spawn(program, args(directory, "front.conf"), {
    stdio: ["ignore", "ignore", "pipe"],
  });
  let ended = false;
  let words = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => (words += text));
  const exit = Promise.race([once(child, "close"), once(child, "error")]).then(
    () => (ended = true),
    (error: unknown) => {
      ended = true;
      words += String(error);
    },
  );
  const stop = async (): Promise<void> => {
    if (!ended) child.kill("SIGTERM");
    await exit;
    log.close();
    await rm(directory, { recursive: true, force: true });
  };

  const url = `http://127.0.0.1:${port}`;
  const listening = await until(async () => ended || (await answers(`${url}/healthz`)));
  if (ended || !listening) {
    await stop();
    throw new Error(`${name} did not start: ${words}`);
  }
  const logged = async (): Promise<string> =>
    accessLog === undefined ? lines : readFile(join(directory, accessLog), "utf8");
  return {
    url,
    port,
    stop,
    output: async () => (await logged()) + words,
    reload: async (further) => {
      await writeFile(join(directory, "front.conf"), further.reduce(applyEdit, edited));
      child.kill("SIGHUP");
    },
    accessLog: async (count) => {
      let entries: readonly AccessLogEntry[] = [];
      const complete = await until(async () => {
        entries = parseLog(await logged());
        return entries.length >= count;
      });
      if (!complete) throw new Error(`the access log has ${entries.length} lines, not ${count}`);
      return entries;
    },
  };
}

export function applyEdit(conf: string, [text, times, replacement]: Edit): string {
  const parts = conf.split(text);
  const found = parts.length - 1;
  if (times === "all" ? found === 0 : found !== times) {
    throw new Error(`the file has '${text}' ${found} times; expected: ${times}`);
  }
  return parts.join(replacement);
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const address = server.address();
  server.close();
  await once(server, "close");
  if (address === null || typeof address === "string") throw new Error("a TCP socket has a port");
  return address.port;
}

/** Keeps only the lines that are JSON objects: HAProxy also logs servers going up and down. */
function parseLog(text: string): readonly AccessLogEntry[] {
  return text
    .split("\n")
    .slice(0, -1)
    .filter((line) => line.startsWith("{"))
    .map((line) => JSON.parse(line) as AccessLogEntry);
}

async function until(condition: () => Promise<boolean>): Promise<boolean> {
  for (let poll = 0; poll < POLLS_MAX; poll += 1) {
    if (await condition()) return true;
    await sleep(POLL_MS);
  }
  return false;
}

async function answers(url: string): Promise<boolean> {
  return fetch(url, { headers: { connection: "close" } }).then(
    async (response) => {
      await response.arrayBuffer();
      return response.ok;
    },
    () => false,
  );
}
