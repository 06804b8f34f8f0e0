import { expect, test, vi } from "vitest";
import { checkNotAbandoned } from "../../../../../src/coordinator/admission/write-guards.ts";
import type { Authentication } from "../../../../../src/core/releases/authentication.ts";
import { parseNodeId } from "../../../../../src/core/ids.ts";
import { AccessGate } from "../../../../../src/node/http/access/access-gate.ts";
import type { MemberView } from "../../../../../src/ports/node-view.ts";
import type { ChangesResult, WriteRequest } from "../../../../../src/ports/operations.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { temporaryFolder } from "../../../../support/temporary-folder.ts";
import { fetchFrom, INITIAL_CONFIG, problemOf, startApi } from "../api.ts";

const COORDINATOR = { id: parseNodeId("c1"), role: "coordinator", isNew: true } as const;

/** By default, n1 of three members restarts without authentication. */
function start(
  options: Partial<ConstructorParameters<typeof AccessGate>[0]> & { isNew?: boolean },
) {
  const gate = new AccessGate(
    {
      id: parseNodeId("n1"),
      role: "member",
      data: temporaryFolder(),
      listen: { host: "127.0.0.1", port: 7080 },
      allowAnonymous: false,
      tlsClients: "any",
      users: undefined,
      ...options,
    },
    new RecordingTelemetry().log,
  );
  const down = new Set<string>();
  const member = (id: string): MemberView => ({
    state: down.has(id) ? { kind: "unreachable", reason: "down" } : { kind: "connected" },
    release: undefined,
    clockOffset: undefined,
  });
  const node = { clusterConfig: INITIAL_CONFIG, hasClusterConfig: !options.isNew, member };
  gate.attach(node);
  /** @returns the refusal after these handshakes */
  const hear = (peers: Record<string, Authentication | undefined>): string | undefined => {
    for (const [id, its] of Object.entries(peers)) gate.onPeer(parseNodeId(id), its);
    node.hasClusterConfig = true;
    return gate.refusal();
  };
  return { down, hear };
}

test("a coordinator-only node refuses clients until no member has users, also while all are down", () => {
  const { down, hear } = start(COORDINATOR);
  expect(hear({ n1: "none", n2: "users", n3: "users" })).toContain("lacks --users, which n2 has");
  for (const id of ["n1", "n2", "n3"]) down.add(id);
  expect(hear({})).toBeDefined();
  expect(hear({ n2: "none", n3: "none" })).toBeUndefined();
});

test("a running coordinator-only node closes when the last open member stops", () => {
  const { down, hear } = start(COORDINATOR);
  expect(hear({ n1: "none", n2: undefined, n3: "none" })).toBeUndefined();
  expect(hear({ n1: "users", n2: "users" })).toBeUndefined();
  down.add("n3");
  expect(hear({})).toBeDefined();
});

test("a member serves until its turn while users are enabled node by node", () => {
  expect(start({}).hear({ n2: "users", n3: "users" })).toBeUndefined();
});

test("a new member without users refuses clients, also after a restart in isolation", () => {
  const data = temporaryFolder();
  expect(start({ data, isNew: true }).hear({ n2: "none", n3: "users" })).toContain("n3 has");
  expect(start({ data }).hear({})).toContain("n2 may still have");
});

test("a member that had users opens only once all others have none", () => {
  const data = temporaryFolder();
  start({ data, users: "users.json" });
  const { hear } = start({ data });
  expect(hear({ n2: "none", n3: undefined })).toContain("n3 may still have");
  expect(hear({ n3: "none" })).toBeUndefined();
  expect(start({ data }).hear({})).toBeUndefined();
});

test("--allow-anonymous disables users node by node", () => {
  const data = temporaryFolder();
  start({ data, users: "users.json" });
  expect(start({ data, allowAnonymous: true }).hear({ n2: "users" })).toBeUndefined();
});

const EXPOSED = { listen: { host: "0.0.0.0", port: 7080 } };

test.each([{}, { isNew: true }, COORDINATOR])(
  "beyond loopback, a node without authentication refuses clients unless it allows them: %j",
  (options) => {
    const peers = { n1: "none", n2: "none", n3: "none" } as const;
    const refusalWith = (more: Parameters<typeof start>[0]): string | undefined =>
      start({ ...options, ...EXPOSED, ...more }).hear(peers);
    expect(refusalWith({})).toContain("--allow-anonymous true");
    expect(refusalWith({ allowAnonymous: true })).toBeUndefined();
    expect(refusalWith({ users: "users.json" })).toBeUndefined();
    expect(refusalWith({ initialUsers: "users.json" })).toBeUndefined();
    expect(refusalWith({ tlsClients: "verified" })).toBeUndefined();
  },
);

test("--allow-anonymous initially does not open a node that has lost its --users", () => {
  const options = { ...EXPOSED, data: temporaryFolder(), allowAnonymous: "initially" } as const;
  const peers = { n2: "none", n3: "none" } as const;
  expect(start(options).hear(peers)).toBeUndefined();
  start({ ...options, users: "users.json" });
  expect(start(options).hear(peers)).toContain("lacks --users, which the cluster had:");
  expect(start({ ...options, allowAnonymous: true }).hear(peers)).toBeUndefined();
});

test("certificates are no substitute for users", () => {
  const verified = { ...COORDINATOR, tlsClients: "verified" } as const;
  expect(start(verified).hear({ n1: "certificates" })).toBeUndefined();
  expect(start(verified).hear({ n1: "users" })).toBeDefined();
});

test.each([
  ["1", "not-applied"],
  ["2", "unknown"],
])(
  "attempt %s of a write that arrives before the first handshake does not run",
  async (attempt, outcome) => {
    const access = { clients: "any", users: undefined };
    const write = vi.fn<() => never>();
    const caughtUp = async (): Promise<void> => void Object.assign(access, { refusal: "closed" });
    const api = await startApi({
      view: { access, state: "starting" },
      operations: { caughtUp, write },
    });
    const request = { method: "DELETE", headers: { "kv-write-id": "w", "kv-attempt": attempt } };
    expect(await problemOf(await fetchFrom(api, "/v1/kv/default/k", request))).toMatchObject({
      status: 503,
      outcome,
    });
    expect(write).not.toHaveBeenCalled();
    for (const path of ["/readyz", "/metrics"])
      expect((await fetchFrom(api, path)).status).toBe(503);
  },
);

test("an open change stream ends without further data when the node closes", async () => {
  const access = { clients: "any", users: undefined };
  let pages = 0;
  const changes = async (): Promise<ChangesResult> => {
    if (++pages === 2) Object.assign(access, { refusal: "closed" });
    return { changes: [], cursor: `page${pages}`, isCurrent: true };
  };
  const api = await startApi({ view: { access }, operations: { changes } });
  const response = await fetchFrom(api, "/v1/changes/default", {
    headers: { accept: "text/event-stream" },
  });
  const text = await response.text();
  expect(text).toMatch(/page1.*unprotected/s);
  expect(text).not.toContain("page2");
});

test("an open member closes as soon as a handshake shows that it has missed the first users", () => {
  expect(start({}).hear({ n2: "cluster-users" })).toContain("not received the cluster's users");
});

test("a write that loses access while it waits in the coordinator does not start", async () => {
  const access = { clients: "any", users: undefined };
  const write = async (request: WriteRequest): Promise<never> => {
    Object.assign(access, { refusal: "closed" });
    checkNotAbandoned(request);
    throw new Error("the write has started");
  };
  const api = await startApi({ view: { access }, operations: { write } });
  const response = await fetchFrom(api, "/v1/kv/default/k", { method: "DELETE" });
  expect(await problemOf(response)).toMatchObject({ status: 503, outcome: "not-applied" });
});
