import { KvError } from "../../../../src/core/errors.ts";
import type { Step } from "../../../../src/core/messages/transaction-step.ts";
import type { TransactionOperation, TransactionRequest } from "../../../../src/ports/operations.ts";
import {
  valueOf,
  writeIdOf,
  type VirtualClusterOptions,
} from "../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf, type VirtualNode } from "../../../support/virtual/virtual-node.ts";
import { inLockOrder } from "../../../unit/coordinator/transactions/load.ts";
import { transact } from "../../../unit/coordinator/transactions/support.ts";
import type { Hold, MessageFilter } from "../hold.ts";
import { Stage } from "../stage.ts";

/** Every step of a transaction is repeated a few times within it. */
const TIMEOUT_MS = 10_000;

/** A stage with two keys, and a coordinator-only node, whose steps are all messages that can be held back. */
export interface Scene {
  readonly stage: Stage;
  readonly coordinator: VirtualNode;
  /** Its replicas are A, B and C, or the first of these. */
  readonly primary: string;
  /** The same in reverse order. */
  readonly secondary: string;
  /** Holds back the coordinator's steps of this kind. */
  readonly hold: (step: Step["kind"], key: string, filter?: Partial<MessageFilter>) => Hold;
  /** Begins a transaction, always with the same write id. @returns `ok`, or the error's code */
  readonly send: (
    operations: readonly TransactionOperation[],
    request?: Partial<TransactionRequest> & { readonly via?: VirtualNode },
  ) => Promise<string>;
  readonly read: (key: string, via?: VirtualNode) => Promise<string | undefined>;
}

export async function openScene(options: VirtualClusterOptions = {}): Promise<Scene> {
  const bucket = { mode: "strong", ...options.bucket } as const;
  const stage = await Stage.open({ ...options, bucket });
  const { cluster, a, b, c } = stage;
  const coordinator = await cluster.coordinator();
  const keys = inLockOrder(100);
  const isOn = (nodes: readonly VirtualNode[]) => (key: string) =>
    cluster.preferenceList(key).every((id, at) => id === nodes[at]?.id);
  return {
    stage,
    coordinator,
    primary: keys.find(isOn([a, b, c])) ?? "",
    secondary: keys.findLast(isOn([c, b, a])) ?? "",
    hold: (step, key, filter) =>
      stage.hold({
        kind: "forward",
        step,
        key: storageKeyOf(key),
        from: coordinator.id,
        ...filter,
      }),
    send: (operations, { via = coordinator, ...request } = {}) =>
      transact(via, operations, {
        writeId: writeIdOf("t"),
        timeoutMs: TIMEOUT_MS,
        ...request,
      }).then(
        () => "ok",
        (error: unknown) => {
          if (error instanceof KvError) return error.code;
          throw error;
        },
      ),
    read: async (key, via = a) => valueOf(await cluster.run(via.get(key))),
  };
}
