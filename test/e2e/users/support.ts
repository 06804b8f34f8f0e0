import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { ClusterNode } from "../../support/processes/cluster-node.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

type Endpoint = Pick<ClusterNode, "url">;

/** A users file with the operator `ada` and the writer `shop`, and their tokens. */
export async function usersFile(
  folder = temporaryFolder(),
): Promise<Record<"ada" | "file" | "shop", string>> {
  const file = join(folder, "users.json");
  const add = (name: string, role: string) =>
    printed(kv(["user", "add", name, "--role", role, "--users", file]));
  return { file, ada: await add("ada", "operator"), shop: await add("shop", "writer") };
}

/** Runs command lines against this node. */
export function kvAt({ url }: Endpoint, token?: string): (line: string) => ReturnType<typeof kv> {
  const file = join(temporaryFolder(), "token");
  writeFileSync(file, token ?? "");
  const env = { KV_ENDPOINTS: url, ...(token !== undefined && { KV_TOKEN_FILE: file }) };
  return (line) => kv(line.split(" "), { env });
}

/** The output of a command that must succeed. */
export async function printed(command: ReturnType<typeof kv>): Promise<string> {
  const { exitCode, stderr, stdout } = await command;
  expect(exitCode, stderr).toBe(0);
  return stdout.toString().trim();
}

export function exitWith(exitCode: number, text: string): object {
  return { exitCode, stderr: expect.stringContaining(text) as string };
}

export function bearer(token: string | undefined): Record<string, string> {
  return token === undefined ? {} : { authorization: `Bearer ${token}` };
}

/** By default, of a read that needs no other node. Each has its own connection, which may go to a worker. */
export async function statusOf(
  { url }: Endpoint,
  token?: string,
  path = "/v1/kv/default/k?r=1",
): Promise<number> {
  const response = await fetch(`${url}${path}`, {
    headers: { ...bearer(token), connection: "close" },
  });
  await response.arrayBuffer();
  return response.status;
}

export function openStream({ url }: Endpoint, token?: string): Promise<Response> {
  return fetch(`${url}/v1/changes/default?since=now`, {
    headers: { ...bearer(token), accept: "text/event-stream" },
  });
}
