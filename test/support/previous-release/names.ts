/** Translates between the current names in the port interfaces and those of releases up to 0.6.0. */
import type { ConfigChange } from "../../../src/core/layout/config-change.ts";
import type { NodeModules } from "../../../src/node/wiring/node.ts";
import type { Operations } from "../../../src/ports/operations.ts";
import type { Transport, TransportEvents } from "../../../src/ports/transport.ts";

type Ports = Pick<NodeModules, "telemetry" | "transport">;
type FormerEvents = TransportEvents & { readonly introduction?: TransportEvents["nodeInfo"] };
type FormerTransport = Transport & { readonly introductionOf: Transport["nodeInfoOf"] };

export function formerPorts({ telemetry, transport }: Ports): Ports {
  const metrics = {
    ...telemetry.metrics,
    documentVersion: telemetry.metrics.configVersion,
    floor: telemetry.metrics.gcWatermark,
    stampsAhead: telemetry.metrics.timestampsAhead,
  };
  return { telemetry: { ...telemetry, metrics }, transport: formerTransport(transport) };
}

function formerTransport(transport: Transport): FormerTransport {
  return {
    open: ({ introduction: nodeInfo, ...events }: FormerEvents) =>
      transport.open({ ...events, ...(nodeInfo && { nodeInfo }) }),
    send: (to, request) => transport.send(to, request),
    peerState: (peer) => transport.peerState(peer),
    nodeInfoOf: (peer) => transport.nodeInfoOf(peer),
    introductionOf: (peer) => transport.nodeInfoOf(peer),
    reach: (members) => transport.reach(members),
    close: () => transport.close(),
  };
}

export function formerChange(change: ConfigChange): ConfigChange {
  if (change.kind !== "put") return change;
  const { kind, name, properties, expect } = change;
  return { kind, name, given: properties, expect } as unknown as ConfigChange;
}

/** Adds `timestamp` to every version that an operation resolves with. */
export function withTimestamps(operations: Operations): Operations {
  return new Proxy(operations, {
    get(target, name) {
      const member: unknown = Reflect.get(target, name);
      if (typeof member !== "function") return member;
      return (...args: readonly unknown[]): unknown => {
        const result: unknown = member.apply(target, args);
        // The caller gets the original promise, with its rejection. A derived one would settle later, and reorder events.
        if (result instanceof Promise) result.then(addTimestamps, () => {});
        return result;
      };
    },
  });
}

function addTimestamps(value: unknown): void {
  if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) return;
  if ("stamp" in value) Object.assign(value, { timestamp: value.stamp });
  for (const field of Object.values(value)) addTimestamps(field);
}
