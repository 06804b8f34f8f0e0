// The cluster has the members n1 to n3, unless a test passes a peer list (id@zone=host:port). In responses,
// `documentVersion` numbers the cluster configuration, `epoch` the partition layout, and `transfer` is the
// rebalance in progress.
import { afterEach, describe, expect, test } from "vitest";
import { KvError } from "../../../../../src/core/errors.ts";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import { inMemoryConfigChanges, fetchFrom, INITIAL_CONFIG, startApi, problemOf } from "../api.ts";

const THREE_MEMBERS = ["n1", "n2", "n3"].map((id, at) => ({
  id,
  zone: null,
  weight: 1,
  peerAddress: `h${at + 1}:${at + 1}`,
  state: "member",
}));

let api: HttpApi | undefined;
afterEach(() => api?.drain());

async function open(
  peers?: string,
): Promise<(path: string, init?: RequestInit) => Promise<Response>> {
  const opened = await startApi({ change: inMemoryConfigChanges(peers) });
  api = opened;
  return (path, init) => fetchFrom(opened, path, init);
}

function put(body: unknown): RequestInit {
  return { method: "PUT", body: typeof body === "string" ? body : JSON.stringify(body) };
}

test("GET /v1/members lists the members; HEAD has no body", async () => {
  const sendRequest = await open();
  const list: unknown = await (await sendRequest("/v1/members")).json();
  expect(list).toEqual({ documentVersion: 1, epoch: 1, members: THREE_MEMBERS, transfer: null });
  const head = await sendRequest("/v1/members", { method: "HEAD" });
  expect([head.status, await head.text()]).toEqual([200, ""]);
});

describe("/v1/members/{id}", () => {
  test("PUT starts a join, and DELETE cancels it", async () => {
    const sendRequest = await open();
    const added = await sendRequest("/v1/members/n4", put({ address: "h4:4", zone: "a" }));
    expect(added.status).toBe(200);
    expect(await added.json()).toEqual({
      documentVersion: 2,
      epoch: 2,
      members: [
        ...THREE_MEMBERS,
        { id: "n4", zone: "a", weight: 1, peerAddress: "h4:4", state: "joining" },
      ],
      transfer: { stage: "planned" },
    });
    const cancelled = await sendRequest("/v1/members/n4", { method: "DELETE" });
    expect(await cancelled.json()).toMatchObject({
      epoch: 3,
      members: THREE_MEMBERS,
      transfer: null,
    });
  });

  test("DELETE starts a decommission, and PUT cancels it", async () => {
    const sendRequest = await open("n1=h1:1,n2=h2:2,n3=h3:3,n4@a=h4:4");
    const removed = await sendRequest("/v1/members/n4", { method: "DELETE" });
    expect(removed.status).toBe(200);
    const n4 = { id: "n4", zone: "a", peerAddress: "h4:4" };
    const transfer = { stage: "planned" };
    const leaving = { members: [...THREE_MEMBERS, { ...n4, state: "leaving" }], transfer };
    expect(await removed.json()).toMatchObject(leaving);
    const cancelled = await sendRequest("/v1/members/n4", put({ address: "h4:4", zone: "a" }));
    const stays = { members: [...THREE_MEMBERS, { ...n4, state: "member" }], transfer: null };
    expect(await cancelled.json()).toMatchObject(stays);
  });

  test("DELETE ?dead=true removes a dead member, and accepts data loss only with acceptDataLoss", async () => {
    const requests: unknown[] = [];
    api = await startApi({
      change: async (change) => {
        requests.push(change);
        return INITIAL_CONFIG;
      },
    });
    for (const query of ["dead=true", "dead=true&acceptDataLoss=true", "acceptDataLoss=true"]) {
      await fetchFrom(api, `/v1/members/n3?${query}`, { method: "DELETE" });
    }
    // The third request, which lacks dead=true, submits no change.
    const plan = { kind: "plan", dead: ["n3"], leave: [] };
    expect(requests).toMatchObject([
      { ...plan, acceptsLoss: false },
      { ...plan, acceptsLoss: true },
    ]);
  });

  test("rejects If-Match instead of ignoring it", async () => {
    const sendRequest = await open();
    const headers = { "if-match": '"as-i-saw-it"' };
    for (const init of [put({ address: "h4:4" }), { method: "DELETE" }]) {
      const refused = await problemOf(await sendRequest("/v1/members/n4", { ...init, headers }));
      expect(refused.code).toBe("conditional-needs-strong-bucket");
    }
    // Neither request changed the configuration, so another node's join creates version 2.
    const joined = await sendRequest("/v1/members/n5", put({ address: "h5:5" }));
    expect(await joined.json()).toMatchObject({
      documentVersion: 2,
      members: [...THREE_MEMBERS, { id: "n5" }],
    });
  });

  test("DELETE is rejected if fewer members would remain than a bucket has replicas", async () => {
    const sendRequest = await open();
    const refused = await problemOf(await sendRequest("/v1/members/n3", { method: "DELETE" }));
    expect(refused).toMatchObject({ status: 409, code: "members-refused" });
    expect(refused.detail).toContain("'default' keeps 3 replicas");
  });

  test.each([
    ["n4", "{", /not JSON/],
    ["n4", {}, /"address": "HOST:PORT"/],
    ["n4", [], /"address": "HOST:PORT"/],
    ["n4", { address: "h4" }, /'h4' is not a valid address: .* HOST:PORT/],
    ["n4", { address: "h4:4", zone: "a b" }, /'a b' is not a zone/],
    ["n4", { address: "h4:4", zone: 3 }, /"zone": "NAME" or null/],
    ["n4", { address: "h4:4", weight: 0 }, /0 is not a weight: use an integer from 1 to 100/],
    ["n4", { address: "h4:4", zones: "a" }, /"zone": "NAME" or null/],
    ["N4", { address: "h4:4" }, /'N4' is not a node id/],
  ])(
    "rejects a PUT of member %s with the body %j, and says what is invalid",
    async (id, body, detail) => {
      const sendRequest = await open();
      const response = await problemOf(await sendRequest(`/v1/members/${id}`, put(body)));
      expect(response).toMatchObject({ status: 400, code: "request-invalid" });
      expect(response.detail).toMatch(detail);
    },
  );
});

test.each([
  ["GET", "/v1/members?limit=3", 400, "parameter-invalid"],
  ["POST", "/v1/members", 405, "method-not-allowed"],
  ["GET", "/v1/members/n1", 405, "method-not-allowed"],
  ["DELETE", "/v1/members/n9", 404, "member-not-found"],
  ["DELETE", "/v1/members/", 400, "request-invalid"],
])("%s %s returns %i %s", async (method, path, status, code) => {
  const sendRequest = await open();
  expect(await problemOf(await sendRequest(path, { method }))).toMatchObject({ status, code });
});

test("a member removal uses ?timeout, and returns 504 if its outcome is unknown", async () => {
  const requests: unknown[] = [];
  api = await startApi({
    change: (...change: unknown[]) => {
      requests.push(change);
      return Promise.reject(new KvError("change-unknown", "n3 did not answer"));
    },
  });
  const response = await fetchFrom(api, "/v1/members/n3?timeout=70", { method: "DELETE" });
  const unknown = { status: 504, code: "change-unknown", outcome: "unknown" };
  expect(await problemOf(response)).toMatchObject(unknown);
  expect(requests).toEqual([[{ kind: "remove-member", id: "n3" }, 70]]);
});
