import { readFile } from "node:fs/promises";
import { checkStorable } from "../../../../core/access/stored-users.ts";
import { parseUsers, type Users } from "../../../../core/access/users.ts";
import type { Config } from "../../../../core/config/config.ts";
import { fileText } from "../../../../core/encoding/file-text.ts";
import { KvError, messageOf } from "../../../../core/errors.ts";
import { isFinal } from "../../../../core/layout/finalisation.ts";
import { FEATURES } from "../../../../core/releases/features.ts";
import type { Logger } from "../../../../ports/telemetry.ts";
import { Worker } from "../../../background/worker.ts";
import type { ServedNode } from "../../../served-node.ts";

const POLL_MS = 200;

/** @returns undefined without `--initial-users`, or if `--users` overrides it. @throws KvError `option-invalid` */
export async function readInitialUsers(config: Config): Promise<Users | undefined> {
  const { initialUsers: file, tlsClients } = config;
  if (file === undefined || config.users !== undefined) return undefined;
  try {
    const users = parseUsers(fileText(await readFile(file)));
    checkStorable(users, tlsClients);
    return users;
  } catch (error) {
    const detail = `--initial-users (or KV_INITIAL_USERS) ${file}: ${messageOf(error)}`;
    throw new KvError("option-invalid", detail, {}, { cause: error });
  }
}

/** A job that stores the initial users in a cluster that never had users. If several nodes try, the first wins. */
export function createSeeder(users: Users, node: ServedNode, log: Logger): Worker {
  const seeder: Worker = new Worker(node.clock, {
    everyMs: POLL_MS,
    onError: (err) => log.debug({ err }, "the initial users were not stored"),
    run: async () => {
      const { canCoordinate, clusterConfig } = node;
      if (clusterConfig.access !== undefined) return seeder.stop();
      if (!canCoordinate || !isFinal(clusterConfig, FEATURES.users.since)) return;
      await node.change({ kind: "users", revision: 0, users });
      log.info({}, "the cluster has stored the initial users");
    },
  });
  return seeder;
}
