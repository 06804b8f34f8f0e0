import { GET_ONCE, type RequestOptions } from "../../client/calls/call-options.ts";
import type { KvClient } from "../../client/client.ts";
import { jsonObject } from "../../client/responses/response.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import { CliError, EXIT } from "../exit-code.ts";

export interface Target extends RequestOptions {
  readonly client: KvClient;
  readonly endpoint: string;
}

/** Requests a path that only a node's own client port serves. If the endpoint lacks it, the error says why. */
export async function queryBytes(target: Target, path: string): Promise<Uint8Array> {
  const { client, endpoint, ...options } = target;
  try {
    return await client[GET_ONCE](endpoint, path, options);
  } catch (error) {
    if (!hasCode(error, "route-not-found")) throw error;
    const status = await client.admin.cluster(endpoint, options).catch(() => undefined);
    throw new CliError(
      EXIT.usage,
      status === undefined
        ? `${endpoint} is not a node, and proxies do not forward debug requests: pass the client port of a node with -e`
        : `${status.node} runs ${status.version}, which has no debug routes: upgrade it to 0.6.0 or later`,
    );
  }
}

/** @param field a field that the response must have, to tell it from that of an unrelated server */
export async function queryJson<T extends object>(
  target: Target,
  path: string,
  field: keyof T & string,
): Promise<T> {
  const fields = jsonObject(await queryBytes(target, path));
  if (fields?.has(field) === true) return Object.fromEntries(fields) as T;
  throw new KvError("answer-invalid", `${target.endpoint} sent no JSON object with '${field}'`);
}
