import { expect, test } from "vitest";
import { decodeRequest } from "../../../src/core/messages/request.ts";
import { VirtualCluster } from "../../support/virtual/virtual-cluster.ts";

const TIMEOUT_MS = 1_000;
const HOUR_MS = 3_600_000;

test.each([
  ["put", true, "ok"],
  [
    "put",
    false,
    { code: "starting-or-draining", outcome: "unknown", data: { reason: "no-majority" } },
  ],
  ["get", true, "ok"],
  ["get", false, { code: "starting-or-draining", outcome: "not-applied" }],
] as const)(
  "a %s during which the machine was suspended counts if a majority then confirms the document (%s)",
  async (kind, isConfirmed, expected) => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    await cluster.run(n1.put("k", "v"));
    const { fate } = cluster;
    cluster.fate = (message) => {
      const isHeartbeat = decodeRequest(message.request).request.kind === "heartbeat";
      if (isHeartbeat) return isConfirmed ? fate(message) : [];
      return fate(message).map((at) => (typeof at === "number" ? at + 20 : at));
    };
    const options = { timeoutMs: TIMEOUT_MS };
    const call = kind === "put" ? n1.put("k", "new", options) : n1.get("k", options);
    const end = call.then(
      () => "ok",
      (error: unknown) => error,
    );
    await cluster.time.advance(5);
    // All that it can see of it: the monotonic clock stood still, the wall clock did not.
    n1.wallOffsetMs += HOUR_MS;
    expect({ end: await cluster.run(end) }).toMatchObject({ end: expected });
  },
);
