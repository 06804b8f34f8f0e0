import { base64url } from "../../../core/encoding/bytes.ts";
import { fieldsOf } from "../../../core/encoding/json-fields.ts";
import { KvError } from "../../../core/errors.ts";
import type { Exchange } from "../exchange.ts";
import { rejectConditionalHeaders } from "../request/conditions.ts";
import { parseConfigRequest, readJson, changeConfig } from "./config-request.ts";
import { respondJson } from "./node-routes.ts";
import { randomBytes } from "node:crypto";
import { IDENTITY_BYTES, parseBucketName } from "../../../core/ids.ts";
import { finaliseChange, isFinal } from "../../../core/layout/finalisation.ts";
import { bucketOfRecordKey, keyOfRecordKey } from "../../../core/record-key.ts";
import { FORMAT_RELEASE, isRelease } from "../../../core/releases/release.ts";
import { upgradeJson } from "../response/cluster-json.ts";
import type { UsedKeys } from "../../../ports/node-view.ts";
import { changeJson } from "../response/change-json.ts";
import { listBody } from "../response/list-body.ts";
import { PausedReads } from "./paused-reads.ts";
import type { RouteModules } from "./route.ts";

// Operators' routes for cluster-wide maintenance: repair, compaction, the write pause for backups, and finalising an
// upgrade.

/** `GET /v1/repair` shows which members are behind, and `POST` also starts a repair. Neither needs a quorum. */
export async function handleRepair(exchange: Exchange, { view }: RouteModules): Promise<void> {
  const { isStart, timeoutMs } = await parseJobRequest(exchange, "repair");
  respondJson(exchange, await view.convergence(isStart ? "repair" : "show", timeoutMs));
}

/** `GET /v1/compaction` shows its progress, and `POST` also starts one. Neither needs a quorum. */
export async function handleCompaction(exchange: Exchange, { view }: RouteModules): Promise<void> {
  // Even `GET` is only for operators, because the report names buckets.
  exchange.access.authorize({ role: "operator" });
  const { isStart, timeoutMs } = await parseJobRequest(exchange, "compaction");
  respondJson(exchange, await view.compaction(isStart ? "compact" : "show", timeoutMs));
}

/** `POST /v1/pause` pauses writes for a consistent backup, and `DELETE` ends the pause early. */
export async function handlePause(exchange: Exchange, { view }: RouteModules): Promise<void> {
  const { isStart } = await parseJobRequest(exchange, "pause");
  if (!isStart) {
    rejectConditionalHeaders(exchange.request, "write");
    await view.writePause.resume();
    return exchange.respond(204, []);
  }
  const { atMs, buckets } = await view.writePause.pause();
  // Each member's clock may be `clockOffsetMaxMs` from the majority's, so two members may differ by twice that.
  const clockErrorMs = 2 * view.clockOffsetMaxMs;
  respondJson(exchange, { at: new Date(atMs).toISOString(), clockErrorMs, buckets });
}

const LOG_ID_BYTES = 9;

/** `POST /v1/pause/keys` reports the keys that transactions have used since `cursor`. Without one, it starts the tracking. */
export async function handleUsedKeys(exchange: Exchange, { view }: RouteModules): Promise<void> {
  exchange.access.authorize({ role: "operator" });
  parseConfigRequest(exchange);
  rejectConditionalHeaders(exchange.request, "write");
  const fields = fieldsOf(await readJson(exchange, "request-invalid"));
  const cursor = fields?.get("cursor");
  if (fields?.size !== (typeof cursor === "string" ? 1 : 0))
    throw new KvError("request-invalid", "the only field of the body is cursor, a string");
  exchange.checkResponseBudget();
  const used = await (typeof cursor === "string"
    ? view.writePause.usedKeys(cursor)
    : view.writePause.trackKeys(base64url(randomBytes(LOG_ID_BYTES))));
  respondJson(exchange, usedKeysJson(used));
}

/** Room for a change feed cursor of each bucket. */
const CURSORS_BYTES_MAX = 4 * 1024 * 1024;

/** `POST /v1/pause/changes` pauses, reads what a backup still lacks, and resumes. */
export async function handlePausedReads(exchange: Exchange, modules: RouteModules): Promise<void> {
  const { access, request, requestId, traceparent, span, user } = exchange;
  access.authorize({ role: "operator" });
  parseConfigRequest(exchange);
  rejectConditionalHeaders(request, "write");
  const fields = fieldsOf(await readJson(exchange, "request-invalid", CURSORS_BYTES_MAX));
  const [cursor, names] = [fields?.get("cursor"), fields?.get("buckets")];
  const since = [...(fieldsOf(fields?.get("since")) ?? [])];
  const isOfKeys = fields?.size === 2 && typeof cursor === "string" && Array.isArray(names);
  const texts: readonly unknown[] = isOfKeys ? names : since.map(([, text]) => text);
  const isOfFeeds = fields?.size === 1 && fieldsOf(fields.get("since")) !== undefined;
  if (!(isOfKeys || isOfFeeds) || !texts.every((text) => typeof text === "string"))
    throw new KvError("request-invalid", "the body has either cursor and buckets, or since");
  const cursors = new Map(since.map(([name, text]) => [parseBucketName(name), String(text)]));
  const buckets = new Set(isOfKeys ? texts.map((name) => parseBucketName(name)) : cursors.keys());
  exchange.checkResponseBudget();
  const reads = new PausedReads({ requestId, traceparent, span, user }, { ...modules, access });
  const feedsJson = async (): Promise<object> => {
    const { atMs, ...last } = await reads.feeds(cursors);
    return { ...last, at: new Date(atMs).toISOString(), since: Object.fromEntries(cursors) };
  };
  const end = isOfKeys ? usedKeysJson(await reads.usedKeys(cursor, buckets)) : await feedsJson();
  const body = await listBody(
    "changes",
    reads.changes,
    (change) => ({ bucket: change.bucket, ...changeJson(change, true) }),
    end,
  );
  access.recheck();
  exchange.respond(200, ["Content-Type", "application/json", "Cache-Control", "no-store"], body);
}

function usedKeysJson(used: UsedKeys): object {
  const keys = used.keys.map((key) => ({
    bucket: bucketOfRecordKey(key),
    key64: base64url(keyOfRecordKey(key)),
  }));
  return { ...used, keys };
}

/** `POST` starts the job. It needs an operator, and takes no options or conditional headers. */
async function parseJobRequest(
  exchange: Exchange,
  job: string,
): Promise<{ readonly isStart: boolean; readonly timeoutMs: number | undefined }> {
  const { access, request } = exchange;
  const isStart = request.method === "POST";
  if (isStart) access.authorize({ role: "operator" });
  const { timeoutMs } = parseConfigRequest(exchange);
  if (isStart) {
    rejectConditionalHeaders(request, "write");
    if (fieldsOf(await readJson(exchange, "request-invalid"))?.size !== 0) {
      throw new KvError("request-invalid", `a ${job} covers all buckets, and takes no options`);
    }
  }
  // Exempts the response from the clients' byte budget, so that it is sent even when that is exhausted.
  exchange.exemptFromBudget();
  return { isStart, timeoutMs };
}

const UPGRADE_PATH = "/v1/upgrade/";

/** `PUT /v1/upgrade/{release}` finalises the upgrade to this release, after which it cannot be rolled back. */
export async function handleUpgrade(exchange: Exchange, modules: RouteModules): Promise<void> {
  const { path, timeoutMs } = parseConfigRequest(exchange);
  rejectConditionalHeaders(exchange.request, "write");
  const release = path.slice(UPGRADE_PATH.length);
  const shown = release.slice(0, 40);
  if (!isRelease(release))
    throw new KvError(
      "request-invalid",
      `'${shown}' is not a release number such as ${FORMAT_RELEASE}`,
    );
  const { clusterConfig, upgrade } = modules.view;
  const requested = finaliseChange(randomBytes(IDENTITY_BYTES), release);
  const final = isFinal(clusterConfig, release)
    ? clusterConfig
    : await changeConfig(exchange, modules, { requested, timeoutMs });
  respondJson(exchange, upgradeJson({ baselineWait: undefined, clusterConfig: final, upgrade }));
}
