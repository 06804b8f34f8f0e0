import { readFile } from "node:fs/promises";
import { checkStorable } from "../../../core/access/stored-users.ts";
import { parseUsers, repeatWarnings, type Users } from "../../../core/access/users.ts";
import type { Config } from "../../../core/config/config.ts";
import { fileText } from "../../io/files/file-text.ts";
import { hasCode, KvError, messageOf } from "../../../core/errors.ts";
import { isAtBaseline } from "../../../core/layout/finalisation.ts";
import type { NodeView } from "../../../ports/node-view.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { Worker } from "../../background/worker.ts";
import type { ServedNode } from "../../../ports/served-node.ts";
import { logRepeats } from "./known-users.ts";
import { checkMemberAccess } from "./member-access.ts";

const POLL_MS = 200;
/** After a refusal, which lasts until a member restarts. */
const REFUSED_POLL_MS = 5_000;

interface InitialUsers {
  readonly users: Users;
  /** Warnings, for the log that is opened later. */
  readonly repeats: readonly string[];
}

/** @returns undefined without `--initial-users`, or if `--users` overrides it. @throws KvError `option-invalid` */
export async function readInitialUsers(config: Config): Promise<InitialUsers | undefined> {
  const { initialUsers: file, tlsClients } = config;
  if (file === undefined || config.users !== undefined) return undefined;
  try {
    const text = fileText(await readFile(file));
    const users = parseUsers(text);
    checkStorable(users, tlsClients);
    return { users, repeats: repeatWarnings(text) };
  } catch (error) {
    const detail = `--initial-users (or KV_INITIAL_USERS) ${file}: ${messageOf(error)}`;
    throw new KvError("option-invalid", detail, {}, { cause: error });
  }
}

/** A job that stores the initial users in a cluster that never had any and has no open member. The first node wins. */
export function createSeeder(
  { users, repeats }: InitialUsers,
  node: ServedNode,
  view: NodeView,
  telemetry: Telemetry,
): Worker {
  const { log } = telemetry;
  logRepeats(repeats, log);
  let refusedAt = -Infinity;
  const seeder: Worker = new Worker(
    { clock: node.clock, telemetry },
    {
      name: "initial-users",
      everyMs: POLL_MS,
      onError: (err) => {
        const isRefused = hasCode(err, "users-refused");
        const level = isRefused && refusedAt === -Infinity ? "warn" : "debug";
        log[level]({ err }, "the initial users were not stored");
        if (isRefused) refusedAt = node.clock.now();
      },
      run: async () => {
        const { canCoordinate, clusterConfig } = node;
        if (clusterConfig.access !== undefined) return seeder.stop();
        if (!canCoordinate || !isAtBaseline(clusterConfig)) return;
        if (node.clock.now() < refusedAt + REFUSED_POLL_MS || view.access.refusal !== undefined)
          return;
        await checkMemberAccess(view, false);
        await node.change({ kind: "users", revision: 0, users });
        log.info({}, "the cluster has stored the initial users");
      },
    },
  );
  return seeder;
}
