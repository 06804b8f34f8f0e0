import { refusedOutcome } from "../core/in-doubt.ts";
import { labelOfWrite } from "../core/key-operations.ts";
import type { ClusterConfig } from "../core/layout/cluster-config.ts";
import { dependsOnConfig } from "../core/layout/replica-set.ts";
import type {
  ExplainRequest,
  ExplainResult,
  ReadRequest,
  ReadResult,
  ValueLimits,
  WriteRequest,
  WriteResult,
} from "../ports/operations.ts";
import type { Admission, AdmissionModules } from "./admission/admission.ts";
import type { Budgets } from "./admission/budgets.ts";
import type { Route, RoutedKey } from "./admission/operation.ts";
import { explainKey } from "./explain.ts";
import { measureRead, measureWrite } from "./measure.ts";
import type { ProtocolModules } from "./protocol.ts";
import { PROTOCOLS } from "./protocols.ts";
import { bucketFor, quorumOf, targetOf } from "./target.ts";

// A client's request for one key: admission, and then the protocol of its bucket's mode.

export interface KeyRequestModules extends ProtocolModules, Pick<AdmissionModules, "caughtUp"> {
  readonly admission: Admission;
  readonly budgets: Budgets;
}

interface KeyRoute extends Route {
  readonly keys: readonly [RoutedKey];
  /** R or W. */
  readonly quorum: number;
}

export function readKey(request: ReadRequest, modules: KeyRequestModules): Promise<ReadResult> {
  const { timeoutMs } = request;
  const route = (config: ClusterConfig): KeyRoute => routeOf(request, "r", config);
  return modules.admission.run(
    { op: "read", access: "read", request, timeoutMs, route },
    // Not an async function, whose frame would add a twentieth to the allocations of a read.
    ({ mode, keys: [{ target }], quorum: r }, opContext) =>
      PROTOCOLS[mode].read({ request, target, r, opContext }, modules).then((result) => {
        measureRead(mode, result, modules.telemetry.metrics);
        return result;
      }),
  );
}

export function writeKey(request: WriteRequest, modules: KeyRequestModules): Promise<WriteResult> {
  const { admission, budgets } = modules;
  if (!budgets.appliesTo(request)) return writeWithinBudgets(request, modules);
  const { attempt, bucket, content, queuedMs, timeoutMs, update, user } = request;
  const onRejected = (error: unknown): void =>
    admission.inflight.countRejected({ op: labelOfWrite(content, update), bucket }, error);
  return budgets.run(
    { writes: [request], isAtomic: true, attempt, timeoutMs, queuedMs, user, onRejected },
    ([admitted = request], leftMs) =>
      writeWithinBudgets({ ...admitted, timeoutMs: leftMs }, modules),
  );
}

/** For a write that needs no budget, or whose batch has taken them for it. */
export function writeWithinBudgets(
  request: WriteRequest,
  modules: KeyRequestModules,
): Promise<WriteResult> {
  const { attempt, content, timeoutMs, update } = request;
  const route = (config: ClusterConfig): KeyRoute => routeOf(request, "w", config);
  return modules.admission.run(
    { op: labelOfWrite(content, update), access: "write", request, attempt, timeoutMs, route },
    ({ mode, keys: [{ target }], quorum: w }, opContext) => {
      measureWrite(attempt, content, modules.telemetry.metrics);
      return PROTOCOLS[mode].write({ request, target, w, opContext }, modules);
    },
  );
}

/** Checks a put before its value is uploaded. It reserves nothing, and {@link writeKey} repeats the checks. */
export function checkPut(
  request: Omit<WriteRequest, "content">,
  { admission, caughtUp, clock, clusterConfig }: KeyRequestModules,
): ValueLimits | Promise<ValueLimits> {
  const refused = refusedOutcome(request.attempt);
  const limitsWith = (timeoutMs: number | undefined): ValueLimits => {
    return { bytesMax: bucketFor(clusterConfig(), request).valueBytesMax, timeoutMs, refused };
  };
  const until = admission.deadlineOf(clock.now(), request.timeoutMs);
  const wanted = { op: "write", bucket: request.bucket } as const;
  const configWait = caughtUp(refused, until, wanted);
  if (configWait === undefined) return limitsWith(request.timeoutMs);
  return configWait.then(
    () => limitsWith(Math.max(1, until - clock.now())),
    (error: unknown) => {
      admission.inflight.countRejected(wanted, error);
      throw error;
    },
  );
}

export function explain(
  request: ExplainRequest,
  modules: KeyRequestModules,
): Promise<ExplainResult> {
  const route = (config: ClusterConfig): KeyRoute => ({
    ...routeOf(request, "r", config),
    needsLease: false,
  });
  return modules.admission.run(
    { op: "explain", access: "read", request, timeoutMs: request.timeoutMs, route },
    ({ keys: [{ target }] }, opContext) => explainKey(target, opContext, modules),
  );
}

/** @throws KvError as {@link targetOf} and {@link quorumOf} */
function routeOf(
  request: ExplainRequest & Partial<Pick<ReadRequest, "r"> & Pick<WriteRequest, "w">>,
  name: "r" | "w",
  config: ClusterConfig,
): KeyRoute {
  const target = targetOf(config, request);
  const quorum = quorumOf(name, request[name], target);
  const needsLease = dependsOnConfig(quorum, target.replicas);
  return { mode: target.properties.mode, needsLease, keys: [{ item: request, target }], quorum };
}
