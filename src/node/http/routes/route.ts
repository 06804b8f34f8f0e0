import type { KEY_METHODS } from "../../../core/key-operations.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { ConfigChange } from "../../../core/layout/config-change.ts";
import type { DevNodes } from "../../../ports/dev-nodes.ts";
import type { Mirrors } from "../../../ports/mirrors.ts";
import type { NodeView, ProcessView } from "../../../ports/node-view.ts";
import type { OperationsWithHistory } from "../../../ports/history.ts";
import type { Diagnostics } from "../../io/debug/diagnostics.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import type { SystemTelemetry } from "../../io/telemetry.ts";
import type { TrafficLog } from "../../io/traffic/traffic-log.ts";
import type { Workers } from "../client-listener.ts";
import type { Exchange } from "../exchange.ts";
import type { LoadShedder } from "../overload/load-shedder.ts";
import type { RequestHead } from "../request/request-head.ts";
import type { HttpDates } from "../response/http-dates.ts";
import type { ClusterUsers } from "../access/cluster-users.ts";
import type { Authenticator, UserIndex } from "../access/user-index.ts";

type Method = (typeof KEY_METHODS)[number];

/**
 * One path of the HTTP API. `RequestHandler` calls `handle` after it has checked the method and authenticated the user. The
 * handler authorizes the request, and either responds through the exchange or throws a KvError.
 */
export interface Route {
  /** The path as in docs/openapi.yaml. Requests are matched by the text before the first "{" and after the last "}". */
  readonly path: string;
  readonly methods: readonly Method[];
  readonly handle: (exchange: Exchange, modules: RouteModules) => Promise<void> | void;
  /** Served without a certificate or a user even where the other routes need one: health probes have neither. */
  readonly isOpen?: true;
  /**
   * A worker may serve the route itself. Workers are child processes that take a member's client connections, so that
   * it uses more cores (`--workers`). They relay requests for all other routes to the member's main process.
   */
  readonly isForWorkers?: true;
  /** The exceptions to `isForWorkers`. */
  readonly needsMember?: (request: RequestHead) => boolean;
  /**
   * Whether the request may wait inside the route for the configuration of a starting node. By default all but a GET or
   * HEAD may: the access of those is checked again at the response.
   */
  readonly awaitsConfig?: (request: RequestHead, view: NodeView) => boolean;
  /** Also accepts a client certificate from `--mirror-client-ca`. */
  readonly isForMirrors?: true;
  /** Whether this node has the route. Undefined: every node has it. */
  readonly isEnabled?: (modules: RouteModules) => boolean;
}

export interface RouteModules {
  /** The coordinator. */
  readonly operations: OperationsWithHistory;
  /** Every operation that does not wait for a change passes it on its way to the coordinator. */
  readonly shedder: Pick<LoadShedder, "isRefusing" | "refuse" | "run">;
  /** What this node knows about itself and its cluster. */
  readonly view: NodeView;
  /** Changes the cluster configuration. @throws KvError why the change was not made, or may not have been */
  readonly change: (change: ConfigChange, timeoutMs: number | undefined) => Promise<ClusterConfig>;
  /** Absent in the simulated test cluster, which has no authentication. */
  readonly clusterUsers?: ClusterUsers | undefined;
  /** The users of `--users`, which replace the cluster's. */
  readonly users?: (Authenticator & Pick<UserIndex, "all">) | undefined;
  readonly mirrors: Omit<Mirrors, "latest">;
  readonly dev: DevNodes;
  readonly diagnostics: Diagnostics;
  readonly telemetry: Pick<SystemTelemetry, keyof Telemetry | "requests" | "scrape" | "usage">;
  readonly traffic: Pick<TrafficLog, "recent">;
  readonly process: () => ProcessView;
  /** Set on a member that has worker processes. */
  readonly workers?: Workers | undefined;
  readonly dates: HttpDates;
  readonly requestTimeoutMaxMs: number;
}
