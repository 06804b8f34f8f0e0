import {
  checkFitsEarlierRelease,
  checkStorable,
  GRANTS_RELEASE,
  parseRevision,
  parseStoredUsers,
  storedUsersJson,
  USERS_BYTES_MAX,
  type StoredUsers,
} from "../../../core/access/stored-users.ts";
import { userChanges } from "../../../core/access/user-changes.ts";
import {
  checkTokensDiffer,
  checkUserName,
  listedUsers,
  parseUser,
  userJson,
  type User,
  type Users,
} from "../../../core/access/users.ts";
import { utf8Text } from "../../../core/encoding/bytes.ts";
import { fieldsOf } from "../../../core/encoding/json-fields.ts";
import { KvError } from "../../../core/errors.ts";
import { isFinal } from "../../../core/layout/finalisation.ts";
import type { NodeView } from "../../../ports/node-view.ts";
import { inLogLines } from "../access/audit-log.ts";
import { checkMemberAccess } from "../access/member-access.ts";
import type { Exchange } from "../exchange.ts";
import { rejectConditionalHeaders } from "../request/conditions.ts";
import { asRequestError } from "../request/plan-request.ts";
import { percentBytes } from "../request/target.ts";
import { peerReport } from "../response/node-report.ts";
import { changeConfig, logConfigChange, parseConfigRequest, readJson } from "./config-request.ts";
import { respondJson } from "./node-routes.ts";
import type { RouteModules } from "./route.ts";

// The users that the cluster stores. A client reads one or all, edits them, and puts them back with the revision that it
// read. Clients generate the tokens, so a lost response loses none.

/** Leaves space for indentation. */
const BODY_BYTES_MAX = 2 * USERS_BYTES_MAX;
/** Fits a user with the most grants, each of the greatest length. */
const USER_BYTES_MAX = 1024 * 1024;
const USER_PATH = "/v1/user/";

/** `GET | PUT /v1/users` */
export async function handleUsers(exchange: Exchange, modules: RouteModules): Promise<void> {
  if (exchange.request.method === "PUT") await replaceUsers(exchange, modules);
  else await admitRead(exchange, modules);
  const { revision, users } = currentUsers(modules);
  const nodesWithFile = await findNodesWithFile(modules.view);
  respondJson(exchange, { revision, users: listedUsers(users), nodesWithFile });
}

/** `GET /v1/users/export`: with the hashes of the tokens. */
export async function exportUsers(exchange: Exchange, modules: RouteModules): Promise<void> {
  await admitRead(exchange, modules);
  respondJson(exchange, storedUsersJson(currentUsers(modules)));
}

/** `GET | PUT /v1/user/{name}`: one entry of the export, or null. */
export async function handleUser(exchange: Exchange, modules: RouteModules): Promise<void> {
  if (exchange.request.method === "PUT") return replaceUser(exchange, modules);
  const name = nameIn(await admitRead(exchange, modules));
  const { revision, users } = currentUsers(modules);
  const user = users.get(name);
  respondJson(exchange, { revision, user: user === undefined ? null : userJson(user) });
}

/** @returns the request's path */
async function admitRead(exchange: Exchange, { operations }: RouteModules): Promise<string> {
  exchange.access.authorize({ role: "operator" });
  const { path, timeoutMs } = parseConfigRequest(exchange);
  await operations.caughtUp("not-applied", timeoutMs);
  return path;
}

function currentUsers({ clusterUsers, view }: RouteModules): StoredUsers {
  return clusterUsers?.current ?? view.clusterConfig.access ?? { revision: 0, users: new Map() };
}

async function replaceUsers(exchange: Exchange, modules: RouteModules): Promise<void> {
  const { timeoutMs } = parseConfigRequest(exchange);
  rejectConditionalHeaders(exchange.request, "write");
  const body = await readJson(exchange, "request-invalid", BODY_BYTES_MAX);
  const wanted = asRequestError(() => parseStoredUsers(body));
  const { operations, view } = modules;
  await operations.caughtUp("not-applied", timeoutMs);
  // Otherwise a node that has missed the first users would let an anonymous client replace them.
  if (wanted.revision > currentUsers(modules).revision)
    throw new KvError("users-changed", `this node does not have revision ${wanted.revision}`);
  exchange.access.recheck();
  if (view.clusterConfig.access === undefined)
    await checkFirstUsers(modules, { isConfirmed: fieldsOf(body)?.get("enable") === true });
  checkUsers(wanted.users, view);
  logRequest(exchange, modules, [currentUsers(modules).users, wanted.users]);
  await changeConfig(exchange, modules, { requested: { kind: "users", ...wanted }, timeoutMs });
}

async function replaceUser(exchange: Exchange, modules: RouteModules): Promise<void> {
  const { path, timeoutMs } = parseConfigRequest(exchange);
  const name = nameIn(path);
  rejectConditionalHeaders(exchange.request, "write");
  const body = await readJson(exchange, "request-invalid", USER_BYTES_MAX);
  const edit = asRequestError(() => editOf(name, body));
  const { clusterUsers, operations, view } = modules;
  await operations.caughtUp("not-applied", timeoutMs);
  const { users } = currentUsers(modules);
  if (clusterUsers === undefined || users.size === 0) {
    const detail = "the cluster stores no users; store the first with `kv user import FILE`";
    throw new KvError("users-refused", detail);
  }
  if (view.clusterConfig.access === undefined)
    await checkFirstUsers(modules, { isConfirmed: false });
  const only = (user: User | undefined): Users => new Map(user && [[name, user]]);
  logRequest(exchange, modules, [only(users.get(name)), only(edit.user)]);
  const check = (edited: Users): void => {
    exchange.access.recheck();
    asRequestError(() => checkTokensDiffer(edited));
    checkUsers(edited, view);
  };
  const [{ access, version }, nodesWithFile] = await Promise.all([
    clusterUsers.edits.apply({ name, ...edit, check }, timeoutMs),
    findNodesWithFile(view),
  ]);
  logConfigChange(exchange, modules, { change: { kind: "users" }, configVersion: version });
  respondJson(exchange, { revision: access?.revision, nodesWithFile });
}

function nameIn(path: string): string {
  const text = path.slice(USER_PATH.length);
  const bytes = percentBytes(text);
  const name = (bytes && utf8Text(bytes)) ?? "";
  asRequestError(() => checkUserName(name));
  return name;
}

function editOf(name: string, body: unknown): { revision: number; user: User | undefined } {
  const fields = fieldsOf(body);
  const entry = fields?.get("user");
  if (fields?.size !== 2 || entry === undefined) {
    const detail =
      "the body must have only the fields revision and user, which is null to remove it";
    throw new KvError("request-invalid", detail);
  }
  const revision = parseRevision(fields.get("revision"));
  return { revision, user: entry === null ? undefined : parseUser(name, entry) };
}

/** The change checks the release too, but a coordinator-only node may forward it to a member that cannot read it. */
function checkUsers(users: Users, view: NodeView): void {
  checkStorable(users, view.access.clients);
  if (!isFinal(view.clusterConfig, GRANTS_RELEASE)) checkFitsEarlierRelease(users);
}

/** Call it first, because a change that times out may still take effect, and its retry then finds no difference. */
function logRequest(
  { access, requestId }: Exchange,
  { telemetry }: RouteModules,
  [before, after]: readonly [Users, Users],
): void {
  for (const users of inLogLines(userChanges(before, after))) {
    const line = { audit: "users-requested", user: access.user.name, requestId, change: { users } };
    telemetry.log.info(line, "a user requested a change of the users");
  }
}

async function checkFirstUsers(
  { clusterUsers, view }: RouteModules,
  { isConfirmed }: { readonly isConfirmed: boolean },
): Promise<void> {
  if (clusterUsers?.hasSecret !== true) {
    const detail =
      "users would not protect the peer ports: give the nodes a secret (--secret-file) first";
    throw new KvError("users-refused", detail);
  }
  await checkMemberAccess(view, isConfirmed);
}

/** The reachable nodes that ignore the cluster's users, because they run with `--users`. */
async function findNodesWithFile(view: NodeView): Promise<string[]> {
  const others = (await view.reports()).map(peerReport);
  return [{ node: view.id, status: { access: view.access } }, ...others]
    .filter(({ status }) => {
      const access = fieldsOf(status?.access);
      return typeof access?.get("users") === "string" && access.get("source") !== "cluster";
    })
    .map(({ node }) => node)
    .toSorted();
}
