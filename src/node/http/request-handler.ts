import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { ANYBODY } from "../../core/access/users.ts";
import type { Config } from "../../core/config/config.ts";
import { KvError } from "../../core/errors.ts";
import { MIRROR_HEADER, mirrorRefusal } from "../../core/mirror/site-report.ts";
import { CLUSTER_HEADER } from "../../core/node-routes.ts";
import type { NodeView } from "../../ports/node-view.ts";
import { certificateRejection, type Certificates } from "../io/certificates.ts";
import type { AccessGate } from "./access/access-gate.ts";
import { AuditLog } from "./access/audit-log.ts";
import { Cors } from "./access/cors.ts";
import { OriginGuard, type OriginGuardOptions } from "./access/origin-guard.ts";
import { UserAccess, type UserAccessModules } from "./access/request-access.ts";
import { UserRates } from "./access/user-rates.ts";
import type { Console } from "./console/console.ts";
import type { Exchange } from "./exchange.ts";
import { RelayClient, type RelayAddress } from "./relay.ts";
import { readBody } from "./request-body.ts";
import { uncheckedTimeoutOf } from "./request/parameters.ts";
import { RELAYED_CLIENTS } from "./request/relayed-client.ts";
import {
  checkBody,
  checkHost,
  hasBody,
  mayHaveUnwantedBody,
  unwantedBody,
  type RequestHead,
} from "./request/request-head.ts";
import type { SendTimes } from "./request/send-times.ts";
import { originForm } from "./request/target.ts";
import { accessRefusal } from "./response/node-report.ts";
import type { Route, RouteModules } from "./routes/route.ts";
import { routeOf, ROUTES, isChange } from "./routes/routes.ts";

/**
 * Fits a listing's longest prefix, fully percent-encoded, plus its longest `from` or cursor. The supplied proxy
 * configurations have the same limit.
 */
const TARGET_LENGTH_MAX = 8 * 1024;

export interface HandlerOptions
  extends OriginGuardOptions, Pick<Config, "corsOrigins" | "tlsClients" | "tlsOptional"> {}

export interface HandlerModules extends RouteModules {
  /** Undefined if the node has no console. */
  readonly console?: Pick<Console, "routeOf"> | undefined;
  /** Undefined: HTTP without TLS. */
  readonly certificates?: Certificates | undefined;
  /** Checked several times per anonymous request, for which building `view.access` is too expensive. */
  readonly gate?: Pick<AccessGate, "refusal"> | undefined;
  /** Set in a worker, which gets its connections from its member, and relays some requests to it. */
  readonly member?:
    | { readonly relay: RelayAddress; readonly canCoordinate: () => boolean }
    | undefined;
}

/** Takes a request from its headers to its route: routing, authentication, and the checks that all routes share. */
export class RequestHandler {
  readonly audit: AuditLog;
  readonly cors: Cors;
  readonly #options: HandlerOptions;
  readonly #modules: HandlerModules;
  readonly #accessModules: UserAccessModules;
  readonly #originGuard: OriginGuard;
  readonly #relayToMember: RelayClient | undefined;
  /** Connections whose client certificate was rejected, with the reason. */
  readonly #certificateRejections = new WeakMap<Duplex, string>();

  constructor(options: HandlerOptions, modules: HandlerModules, sendTimes: SendTimes) {
    this.#options = options;
    this.#modules = modules;
    this.audit = new AuditLog(modules.telemetry.log);
    this.#accessModules = {
      users: modules.users ?? modules.clusterUsers,
      refusal: () => accessRefusal(modules.gate?.refusal()),
      audit: this.audit,
      rates: new UserRates(modules.telemetry),
    };
    this.cors = new Cors(options);
    const { certificates, users, view } = modules;
    this.#originGuard = new OriginGuard(options, {
      cors: this.cors,
      hasUsers: () => (users ?? modules.clusterUsers?.mark) !== undefined,
      acceptsPlaintext: certificates === undefined || options.tlsOptional !== "none",
      isMember: (host) =>
        view.clusterConfig.layout.members.some(({ address }) => address.host === host),
    });
    this.#relayToMember = modules.member && new RelayClient(modules.member.relay, sendTimes);
  }

  /** Call this for each new connection of a client. */
  verifyCertificate(socket: Socket): void {
    const rejection =
      this.#options.tlsClients === "verified" ? certificateRejection(socket) : undefined;
    if (rejection !== undefined) this.#certificateRejections.set(socket, rejection);
  }

  /** Handles the request, turns any error into a response, and releases the body's share of the byte budget. */
  begin(exchange: Exchange): void {
    exchange.hasBegun = true;
    const fail = (error: unknown): void => exchange.fail(error, this.#modules.telemetry);
    try {
      const handled = this.#handle(exchange);
      // Reading a body is asynchronous, so a handler that has already finished holds none.
      if (!(handled instanceof Promise)) return;
      void handled.then(
        () => exchange.bodyBudget?.release(),
        (error: unknown) => {
          fail(error);
          exchange.bodyBudget?.release();
        },
      );
    } catch (error) {
      fail(error);
    }
  }

  /** The steps of every request. @throws KvError at the first check that fails */
  #handle(exchange: Exchange): Promise<void> | void {
    const { request } = exchange;
    const url = originForm(request.url ?? "");
    request.url = url;
    // Marks the request as complete, which saves the stream events of draining an empty body.
    if (!hasBody(request)) exchange.markBodyless();
    const relay = this.#relayToMember;
    const rejection = this.#certificateRejectionOf(exchange);
    // In a worker process, a request that needs the member goes there unchecked.
    if (relay !== undefined && !this.#isForWorker(request)) return relay.relay(exchange, rejection);

    // 1. Find the route.
    checkHost(request);
    checkCluster(exchange, this.#modules.view);
    const route = this.#findRoute(url);
    const preflight = this.cors.preflight(request, route.methods);
    if (preflight !== undefined) return exchange.respond(204, preflight);
    const { tracer } = this.#modules.telemetry;
    if (tracer?.samples(exchange.traceparent) === true && isTraced(route))
      exchange.trace(tracer, route.path);

    const { clusterUsers, users } = this.#modules;
    const wait =
      route.isOpen === true || users !== undefined ? undefined : clusterUsers?.confirmed(request);
    if (wait === undefined) return this.#handleRoute(exchange, route, rejection);
    return wait.then(() => this.#handleRoute(exchange, route, rejection));
  }

  #handleRoute(
    exchange: Exchange,
    route: Route,
    rejection: string | undefined,
  ): Promise<void> | void {
    const { request } = exchange;
    const { method = "" } = request;
    const relay = this.#relayToMember;
    // 2. Identify the user. The route checks what the user may do, because only it knows the bucket.
    // An open route, such as a health probe, needs neither a user nor a certificate.
    if (route.isOpen !== true) this.#authenticate(exchange, route.path, rejection);
    // Only the member enforces rate limits, so that they hold however a user's connections are spread over workers.
    if (relay !== undefined && exchange.access.user.requestsPerSecond !== undefined)
      return relay.relay(exchange, rejection);

    // 3. Check what is the same for all routes.
    if (!route.methods.some((allowed) => allowed === method)) {
      const allow = route.methods.join(", ");
      throw new KvError("method-not-allowed", `this route accepts only ${allow}`, { allow });
    }
    if (route.isOpen !== true) this.#checkOrigin(exchange, route.path);
    checkBody(request);
    const mirrorHeader = request.headers[MIRROR_HEADER];
    if (mirrorHeader !== undefined && route.isOpen !== true)
      this.#requireWritableSite(exchange, String(mirrorHeader));

    // 4. The route parses the rest, runs the operation and responds.
    if (!mayHaveUnwantedBody(request)) return this.#runRoute(exchange, route);
    const limits = { bytesMax: 0, tooLarge: () => unwantedBody(request) };
    return readBody(exchange, limits).then(() => this.#runRoute(exchange, route));
  }

  #runRoute(exchange: Exchange, route: Route): Promise<void> | void {
    const isUndecided =
      route.isOpen !== true &&
      exchange.access.user === ANYBODY &&
      this.#modules.view.state === "starting";
    if (isUndecided && (route.awaitsConfig ?? isChange)(exchange.request, this.#modules.view))
      return this.#handleOnceStarted(exchange, route);
    return route.handle(exchange, this.#modules);
  }

  /**
   * A starting node may yet learn that its cluster requires authentication, and a request that waited inside its route
   * would then run.
   */
  async #handleOnceStarted(exchange: Exchange, route: Route): Promise<void> {
    const timeoutMs = uncheckedTimeoutOf(exchange.request.url ?? "");
    await this.#modules.operations.caughtUp("not-applied", timeoutMs);
    await this.#modules.clusterUsers?.confirmed(exchange.request);
    exchange.access.recheck();
    return route.handle(exchange, this.#modules);
  }

  #certificateRejectionOf({ request: { socket, url = "" } }: Exchange): string | undefined {
    if (this.#options.tlsClients !== "verified") return undefined;
    const rejection =
      RELAYED_CLIENTS.get(socket)?.certificateRejection ?? this.#certificateRejections.get(socket);
    if (rejection === undefined || routeOf(url)?.isForMirrors !== true) return rejection;
    return this.#modules.certificates?.isMirrorClient(socket) === true ? undefined : rejection;
  }

  /** Whether this worker serves the request itself. Otherwise it relays it to the member. */
  #isForWorker(request: RequestHead): boolean {
    const route = routeOf(request.url ?? "");
    if (route?.isForWorkers !== true || route.needsMember?.(request) === true) return false;
    return this.#modules.member?.canCoordinate() === true;
  }

  #findRoute(url: string): Route {
    if (url.length > TARGET_LENGTH_MAX) {
      throw new KvError(
        "uri-too-long",
        `the request target has more than ${TARGET_LENGTH_MAX} characters`,
      );
    }
    const route = routeOf(url) ?? this.#modules.console?.routeOf(url);
    if (route === undefined || !isEnabled(route, this.#modules)) {
      const all = ROUTES.filter((one) => isEnabled(one, this.#modules)).map(({ path }) => path);
      throw new KvError(
        "route-not-found",
        `no route matches the path of the request; the routes are ${all.join(", ")}`,
      );
    }
    return route;
  }

  /** @throws KvError `forbidden` for a rejected certificate, `unauthenticated` */
  #authenticate(exchange: Exchange, route: string, rejection: string | undefined): void {
    const { request, requestId } = exchange;
    if (rejection !== undefined) {
      const error = new KvError("forbidden", rejection);
      this.audit.denied({ request, requestId, route }, error);
      throw error;
    }
    exchange.access = new UserAccess({ request, requestId, route }, this.#accessModules);
    const { user } = exchange.access;
    if (user !== ANYBODY) exchange.user = user.name;
  }

  #checkOrigin({ access, request, requestId }: Exchange, route: string): void {
    try {
      this.#originGuard.check(request);
    } catch (error) {
      const user = access.user === ANYBODY ? undefined : access.user;
      if (error instanceof KvError) this.audit.denied({ request, requestId, route }, error, user);
      throw error;
    }
  }

  /**
   * The client demands the site that accepts a mirror's writes. A failover can change that while the request
   * waits, so the exchange keeps the check and repeats it.
   */
  #requireWritableSite(exchange: Exchange, mirrorHeader: string): void {
    const { view } = this.#modules;
    exchange.siteRefusal = () => mirrorRefusal(view.clusterConfig, mirrorHeader);
    exchange.checkSite();
  }
}

/**
 * Rejects a request whose `Quorate-Cluster` header names another cluster, as after an address was reassigned. This
 * comes before authentication, because the client must try its other nodes, which it would not do after a 401.
 */
function checkCluster({ request }: Exchange, view: NodeView): void {
  const expected = request.headers[CLUSTER_HEADER];
  if (expected === undefined) return;
  // A cluster has a name, `clusterId`, and from its first finalised upgrade also a random identity. Either may be sent.
  if (expected === view.clusterConfig.finalisation?.identity || expected === view.clusterId) return;
  const detail = "this node does not belong to the cluster that Quorate-Cluster names";
  throw new KvError("starting-or-draining", detail, { reason: "other-cluster" });
}

/** Health probes, scrapes, the polls of mirrors and the console's files would drown out the API. */
function isTraced({ path }: Route): boolean {
  return path.startsWith("/v1/") && !path.endsWith("/replication");
}

function isEnabled(route: Route, modules: RouteModules): boolean {
  return route.isEnabled?.(modules) !== false;
}
