import dns from "node:dns";
import { tokenFor } from "../../../core/access/mirror-tokens.ts";
import type { Config } from "../../../core/config/config.ts";
import { concatBytes } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import { HostLookups, unresolvedText } from "../../../core/host-lookups.ts";
import type { BucketName } from "../../../core/ids.ts";
import { tlsFailureOf } from "../../../core/tls-failure.ts";
import type { Timer } from "../../../ports/clock.ts";
import {
  MIRROR_CONTENT_TYPE,
  MIRROR_RESPONSE_BYTES_MAX,
  type MirrorLink,
  type MirrorPeer,
} from "../../../ports/mirrors.ts";
import type { Certificates } from "../certificates.ts";
import type { WatchedFiles, WatchedFilesModules } from "../files/watched-files.ts";
import { errorCause, printableCause, responseCause } from "./failure-causes.ts";
import {
  proxySettings,
  SiteConnection,
  unusedProxyAdvice,
  type Environment,
  type ProxySettings,
} from "./forward-proxy.ts";
import {
  firstCredentials,
  watchedCredentials,
  type MirrorCredentials,
  type MirrorFiles,
} from "./mirror-credentials.ts";

/** Two for each of the 64 mirrors that a node may run. */
const IDLE_CONNECTIONS_MAX = 128;
/** Beyond this many buckets, all preferred URLs are reset. */
const PREFERRED_URLS_MAX = 1_024;
const ERROR_BYTES_MAX = 64 * 1024;
/** Ends a response that trickles. The largest one takes this long at 1 Mbit/s. */
const RESPONSE_MS_MAX = 600_000;
/** After this long, a new connection uses the host's previous addresses. */
const LOOKUP_PATIENCE_MS = 500;
const STOPPING = "this node is stopping";
const PLAINTEXT =
  "the token is not sent in plaintext, because --mirror-ca is set; use an https:// URL in the mirror and in --mirror-tokens";

type LinkOptions = MirrorFiles & Partial<Pick<Config, "mirrorProxy">>;

interface LinkModules extends WatchedFilesModules {
  /** For the proxy variables. */
  readonly env?: Environment;
  /** The node's certificate is also its client certificate, if the peer requests one. */
  readonly certificates?: Pick<Certificates, "credentials"> | undefined;
}

/**
 * A connection and the settings that it was opened with. The link pools these itself, because undici's pool cannot
 * abort one request while it connects.
 */
interface Connection {
  readonly client: SiteConnection;
  readonly url: string;
  readonly ca: string | undefined;
  readonly cert: string | undefined;
}

interface Attempt {
  readonly bucket: BucketName;
  readonly body: Uint8Array;
  readonly token: string | undefined;
  readonly timeoutMs: number;
  /** Called if a reused connection gets no response. */
  readonly onStale: () => void;
}

/**
 * Sends the requests of a mirror as HTTP POSTs to the other site's client port. A site has several URLs. The link
 * starts with the one that last worked for the bucket, and keeps idle connections for reuse.
 */
export class HttpMirrorLink implements MirrorLink {
  readonly #modules: LinkModules;
  readonly #watched: WatchedFiles<MirrorCredentials> | undefined;
  readonly #proxies: ProxySettings | undefined;
  readonly #preferredUrls = new Map<BucketName, string>();
  readonly #lookups: HostLookups;
  readonly #busy = new Set<Connection>();
  /** The least recently used comes first. */
  readonly #idle: Connection[] = [];
  #credentials: MirrorCredentials;
  #isClosed = false;

  private constructor(options: LinkOptions, credentials: MirrorCredentials, modules: LinkModules) {
    this.#modules = modules;
    this.#lookups = new HostLookups({
      resolve: (name, settings, done) => dns.lookup(name, settings, done),
      now: () => modules.clock.now(),
      after: (ms, action) => modules.clock.after(ms, action),
    });
    this.#proxies = options.mirrorProxy === "env" ? proxySettings(modules.env ?? {}) : undefined;
    this.#credentials = credentials;
    const renew = (renewed: MirrorCredentials): void => void (this.#credentials = renewed);
    this.#watched = watchedCredentials(options, credentials, renew, modules);
  }

  /** @throws KvError `option-invalid` */
  static async open(options: LinkOptions, modules: LinkModules): Promise<HttpMirrorLink> {
    return new HttpMirrorLink(options, await firstCredentials(options, modules), modules);
  }

  /** Starts to reload the token and CA files when they change. */
  watch(): void {
    this.#watched?.start();
  }

  /** Aborts the requests in flight, and rejects later ones. */
  close(): void {
    this.#isClosed = true;
    this.#watched?.stop();
    for (const { client } of [...this.#busy, ...this.#idle.splice(0)])
      client.destroy(new Error(STOPPING));
  }

  /**
   * Tries the URLs in turn. Even a refusal leads to the next one, because the other site's nodes may differ in their
   * user accounts and their release. A URL whose reused connection was dead gets a second try after the others, which
   * is safe because the requests only read.
   *
   * @param timeoutMs how long each URL may stay silent
   * @throws KvError `mirror-peer-failed`, with the cause for each URL
   */
  async request(
    { bucket, urls }: MirrorPeer,
    body: Uint8Array,
    timeoutMs: number,
  ): Promise<Uint8Array> {
    // Start at the first URL if none is preferred, or the preferred one is no longer listed.
    const first = Math.max(0, urls.indexOf(this.#preferredUrls.get(bucket) ?? ""));
    const causeByUrl = new Map<string, string>();
    const order = [...urls.slice(first), ...urls.slice(0, first)];
    for (const url of order) {
      const onStale = (): void => {
        if (order.length === urls.length) order.push(url);
      };
      const token = tokenFor(this.#credentials.tokens, url, bucket);
      try {
        const response = await this.#attempt(url, { bucket, body, token, timeoutMs, onStale });
        if (this.#preferredUrls.size >= PREFERRED_URLS_MAX) this.#preferredUrls.clear();
        this.#preferredUrls.set(bucket, url);
        return response;
      } catch (error) {
        causeByUrl.set(url, printableCause(error, token));
      }
    }
    const urlsByCause = new Map<string, string[]>();
    for (const [url, cause] of causeByUrl) urlsByCause.getOrInsert(cause, []).push(url);
    const causes = [...urlsByCause].map(([cause, failed]) => `${failed.join(", ")}: ${cause}`);
    throw new KvError("mirror-peer-failed", causes.join("; "));
  }

  async #attempt(url: string, attempt: Attempt): Promise<Uint8Array> {
    if (this.#isClosed) throw new Error(STOPPING);
    const needsTls = attempt.token !== undefined && this.#credentials.ca !== undefined;
    if (needsTls && !url.startsWith("https:")) throw new Error(PLAINTEXT);
    const connection = this.#acquire(url);
    const { client } = connection;
    let mayBeStale = client.hasConnected;
    const abortAfter = (ms: number, cause: string): Timer =>
      this.#modules.clock.after(ms, () => {
        const route = client.proxy === undefined ? "" : ` through the proxy ${client.proxy}`;
        const { hostname } = new URL(client.proxy ?? url);
        const why = this.#lookups.isUnresolved(hostname) ? `: ${unresolvedText(hostname)}` : "";
        client.destroy(new Error(`${cause} ${ms} ms${route}${why}`));
      });
    const deadline = abortAfter(RESPONSE_MS_MAX, "the response took more than");
    let silence = abortAfter(attempt.timeoutMs, "no response within");
    try {
      return await post(connection, attempt, () => {
        mayBeStale = false;
        silence.cancel();
        silence = abortAfter(attempt.timeoutMs, "the response stalled for");
      });
    } catch (error) {
      if (mayBeStale) {
        // A NAT or firewall that has forgotten one connection has probably forgotten the others too.
        for (const idle of this.#idle.splice(0)) idle.client.destroy();
        attempt.onStale();
      }
      throw this.#withProxyAdvice(error, connection);
    } finally {
      silence.cancel();
      deadline.cancel();
      this.#release(connection);
    }
  }

  /** If a direct connection could not be made although a proxy variable is set, adds why the proxy was not used. */
  #withProxyAdvice(error: unknown, { client, url }: Connection): unknown {
    // A TLS failure shows that the host was reached, so a proxy would not help.
    const isTls = error instanceof Error && tlsFailureOf(error) !== undefined;
    if (client.hasConnected || client.proxy !== undefined || isTls) return error;
    const advice = unusedProxyAdvice(url, this.#modules.env ?? {}, this.#proxies);
    return advice === undefined ? error : new Error(`${errorCause(error)} (${advice})`);
  }

  #acquire(url: string): Connection {
    const { ca } = this.#credentials;
    const { cert, key } = this.#modules.certificates?.credentials ?? {};
    // A connection from before a change of the CA or the certificate is not reused.
    const at = this.#idle.findLastIndex(
      (idle) => idle.url === url && idle.ca === ca && idle.cert === cert && !idle.client.isSpent,
    );
    const reused = at < 0 ? undefined : this.#idle.splice(at, 1)[0];
    const connection = reused ?? {
      url,
      ca,
      cert,
      client: new SiteConnection(
        url,
        { ca, cert, key },
        this.#proxies,
        this.#lookups.lookup(LOOKUP_PATIENCE_MS),
      ),
    };
    this.#busy.add(connection);
    return connection;
  }

  #release(connection: Connection): void {
    this.#busy.delete(connection);
    const { client } = connection;
    if (client.hasConnected && !client.isDestroyed) this.#idle.push(connection);
    else client.destroy();
    if (this.#idle.length > IDLE_CONNECTIONS_MAX) this.#idle.shift()?.client.destroy();
  }
}

async function post(
  { client, url }: Connection,
  { bucket, body, token }: Attempt,
  onProgress: () => void,
): Promise<Uint8Array> {
  const response = await client.dispatcher.request({
    origin: url,
    method: "POST",
    path: `/v1/mirrors/${bucket}/replication`,
    headers: {
      "content-type": MIRROR_CONTENT_TYPE,
      ...(token !== undefined && { authorization: `Bearer ${token}` }),
    },
    body,
  });
  onProgress();
  const { statusCode, headers } = response;
  const isSuccess = statusCode === 200 && headers["content-type"] === MIRROR_CONTENT_TYPE;
  const bytesMax = isSuccess ? MIRROR_RESPONSE_BYTES_MAX : ERROR_BYTES_MAX;
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of response.body as AsyncIterable<Uint8Array>) {
    length += chunk.length;
    // An error's body is merely truncated. A successful response that is too large fails below.
    if (length > bytesMax) break;
    chunks.push(chunk);
    onProgress();
  }
  if (!isSuccess)
    throw new Error(responseCause(statusCode, concatBytes(chunks), token !== undefined));
  if (length > bytesMax) throw new Error(`the response has more than ${bytesMax} bytes`);
  return concatBytes(chunks);
}
