import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createServer, type Server, type ServerOptions } from "node:https";
import type { Socket } from "node:net";
import tls, { createSecureContext, TLSSocket } from "node:tls";
import { fileText } from "./files/file-text.ts";
import { flagOf } from "../../core/config/config.ts";
import { KvError } from "../../core/errors.ts";
import type { CertificateStatus, LoadedCertificates } from "../../core/access/credential-status.ts";
import {
  certificatesInChain,
  chainOf,
  factsOf,
  hostsOf,
  parseCertificates,
} from "./files/certificate-chain.ts";
import { certificateProblem, dateProblem, namesHost } from "./files/certificate-check.ts";
import { firstContent, WatchedFiles, type WatchedFilesModules } from "./files/watched-files.ts";
import { assert } from "../../core/assert.ts";

/** This node's certificate and key, and the CAs that it trusts, as PEM text for node:tls. */
interface Credentials {
  readonly cert: string;
  readonly key: string;
  readonly ca: string | undefined;
  readonly mirrorClientCa?: string | undefined;
}

/** The file paths, keyed by option name. */
interface Files {
  readonly tlsCert: string;
  readonly tlsKey: string;
  readonly tlsCa: string | undefined;
  readonly mirrorClientCa?: string | undefined;
}

interface CertificatesOptions extends Files {
  /** Absent for a single member, whose CA file may be for its clients only. `host` is where members reach it. */
  readonly asPeer?: { readonly host: string | undefined } | undefined;
}

interface CertifiedServerOptions extends ServerOptions {
  readonly headersTimeout: number;
  /** Also accept plaintext connections. */
  readonly allowPlaintext: boolean;
}

const CLIENT_AUTH_USAGE = "1.3.6.1.5.5.7.3.2";
/** The name of these files in logs and metrics. */
const WHAT = "certificates";
/** The status lists at most this many CAs. */
const LISTED_CAS_MAX = 16;
const RENEW = "check the clock, then replace the files or run `kv cert renew DIR`";

/** A node's TLS certificates, reloaded when their files change. */
export class Certificates {
  readonly #modules: WatchedFilesModules;
  readonly #watched: WatchedFiles<Credentials>;
  readonly #servers: Server[] = [];
  #credentials: Credentials;
  #chain: (wallMs: number) => CertificateStatus;
  #loaded: LoadedCertificates;

  private constructor(
    files: CertificatesOptions,
    credentials: Credentials,
    modules: WatchedFilesModules,
  ) {
    this.#credentials = credentials;
    this.#chain = chainOf(credentials);
    this.#loaded = loadedOf(credentials, undefined);
    this.#modules = modules;
    this.#noteExpiry();
    const source = {
      what: WHAT,
      job: "certificate-files" as const,
      read: () => this.#readRenewed(files),
      isSame,
      // A certificate and key that do not match may be in mid-renewal. `check` then throws, and the old pair stays in
      // use.
      apply: (renewed: Credentials) => {
        check(renewed, files);
        const problem = dateProblem(new X509Certificate(renewed.cert), modules.clock.wallMs());
        if (renewed.cert !== this.#credentials.cert && problem !== undefined)
          throw unusableFileError(files, "tlsCert", problem, RENEW);
        this.#loaded = loadedOf(renewed, this.#loaded);
        this.#chain = chainOf(renewed);
        for (const server of this.#servers) server.setSecureContext(renewed);
        this.#credentials = renewed;
        return { validTo: this.#noteExpiry() };
      },
    };
    this.#watched = new WatchedFiles(source, credentials, modules);
  }

  /** @throws KvError `option-invalid`, naming the file that cannot be used. */
  static async open(
    files: CertificatesOptions,
    modules: WatchedFilesModules,
  ): Promise<Certificates> {
    // A worker process (--workers) starts with the credentials of its main process. Any other reads the files.
    const credentials = await firstContent(WHAT, () => readCredentials(files), modules);
    check(credentials, files);
    return new Certificates(files, credentials, modules);
  }

  get status(): CertificateStatus {
    return this.#chain(this.#modules.clock.wallMs());
  }

  get loaded(): LoadedCertificates | undefined {
    return this.#loaded.cas.length > LISTED_CAS_MAX ? undefined : this.#loaded;
  }

  /** The credentials for new connections. */
  get credentials(): Credentials {
    return this.#credentials;
  }

  /**
   * Creates an HTTPS server that picks up renewed certificates. With `requestCert`, the TLS handshake also succeeds
   * without a valid client certificate, so that the client can get an error message. The caller must check {@link
   * certificateRejection}.
   */
  createServer({ allowPlaintext, ...options }: CertifiedServerOptions): Server {
    const server = createServer({
      ...options,
      ...this.#credentials,
      handshakeTimeout: options.headersTimeout,
      rejectUnauthorized: false,
    });
    beginAtFirstByte(server, { allowPlaintext, waitMs: options.headersTimeout });
    this.#servers.push(server);
    return server;
  }

  /**
   * Whether a CA in `--mirror-client-ca` has signed the client's certificate. These CAs stay out of the TLS trust store,
   * so that their certificates can never count as a member's or a user's. The handshake has proved the client's key.
   */
  isMirrorClient(socket: Socket): boolean {
    const { mirrorClientCa } = this.#credentials;
    if (mirrorClientCa === undefined || !(socket instanceof TLSSocket)) return false;
    const client = socket.getPeerX509Certificate();
    if (client === undefined || !isValidNow(client)) return false;
    // `keyUsage` is the extended key usage. A certificate without one has no restriction.
    if (client.keyUsage?.includes(CLIENT_AUTH_USAGE) === false) return false;
    return parseCertificates(mirrorClientCa).some(
      (ca) => ca.ca && isValidNow(ca) && client.checkIssued(ca) && client.verify(ca.publicKey),
    );
  }

  watch(): void {
    this.#watched.start();
  }

  close(): void {
    this.#watched.stop();
  }

  /** @throws if peers accept the certificate in use, but would reject the one in the files */
  async #readRenewed(files: CertificatesOptions): Promise<Credentials> {
    const [current, renewed] = [this.#credentials, await readCredentials(files)];
    if (files.asPeer === undefined || isSame(current, renewed)) return renewed;
    check(renewed, files);
    const { host: own } = files.asPeer;
    const host = own !== undefined && namesHost(current.cert, own) ? own : undefined;
    const use = { host, isClient: true, wallMs: this.#modules.clock.wallMs() };
    const problem = await certificateProblem(renewed, use);
    if (problem === undefined || (await certificateProblem(current, use)) !== undefined)
      return renewed;
    const hasMoved = host !== undefined && !namesHost(renewed.cert, host);
    const move =
      "to move the node, restart it after `kv member ok-to-stop --ignore-files`; otherwise ";
    throw unusableFileError(files, "tlsCert", problem, hasMoved ? move + RENEW : RENEW);
  }

  /**
   * Updates the expiry metric.
   * @returns the expiry date of the node's own certificate, as text
   */
  #noteExpiry(): string {
    const expiresAtMs = Date.parse(this.status.expiresAt);
    this.#modules.telemetry.metrics.certificateExpiry.with().set(expiresAtMs / 1_000);
    return new X509Certificate(this.#credentials.cert).validTo;
  }
}

/**
 * Why the client's certificate is rejected; undefined if it is accepted. A member's certificate must also name
 * `host`, an address at which other members reach it.
 */
export function certificateRejection(
  socket: Socket,
  member?: { readonly host: string },
): string | undefined {
  // `authorized` is not enough: it is also true for a resumed session that never had a certificate.
  if (!(socket instanceof TLSSocket) || socket.getPeerX509Certificate() === undefined) {
    return "no certificate was sent";
  }
  if (!socket.authorized)
    return `the certificate was rejected: ${String(socket.authorizationError)}`;
  if (member === undefined) return undefined;
  // A named import would miss the correction for IPv6 addresses that cli/main.ts installs.
  return tls.checkServerIdentity(member.host, socket.getPeerCertificate())?.message;
}

/** The common name in the client's certificate; undefined when the certificate is not accepted or has no such name. */
export function certificateNameOf(socket: Socket): string | undefined {
  if (!(socket instanceof TLSSocket) || certificateRejection(socket) !== undefined)
    return undefined;
  const name: unknown = socket.getPeerCertificate().subject.CN;
  return typeof name === "string" ? name : undefined;
}

function isValidNow(certificate: X509Certificate): boolean {
  return dateProblem(certificate, Date.now()) === undefined;
}

function loadedOf(pem: Credentials, before: LoadedCertificates | undefined): LoadedCertificates {
  const chain = certificatesInChain(pem);
  const cas = pem.ca === undefined ? [] : parseCertificates(pem.ca).map(factsOf);
  const isRemoved = before?.cas.some((old) => !cas.some(({ keyId }) => keyId === old.keyId));
  return {
    certificate: factsOf(chain[0]),
    hosts: hostsOf(chain[0]),
    chain: chain.map((one) => factsOf(one).keyId),
    cas,
    hasRemovedCa: isRemoved === true || before?.hasRemovedCa === true,
  };
}

async function readCredentials(files: Files): Promise<Credentials> {
  const read = async (name: keyof Files, file: string): Promise<string> => {
    try {
      return fileText(await readFile(file));
    } catch (error) {
      throw unusableFileError(files, name, "cannot be read", error);
    }
  };
  const { tlsCert, tlsKey, tlsCa } = files;
  const [cert, key, ca] = await Promise.all([
    read("tlsCert", tlsCert),
    read("tlsKey", tlsKey),
    tlsCa === undefined ? undefined : read("tlsCa", tlsCa),
  ]);
  const mirrorClientCa =
    files.mirrorClientCa && (await read("mirrorClientCa", files.mirrorClientCa));
  return { cert, key, ca, mirrorClientCa };
}

/** Validates each file separately, because OpenSSL silently skips an invalid CA file, and its errors name no file. */
function check({ cert, key, ca, mirrorClientCa }: Credentials, files: Files): void {
  const attempt = (name: keyof Files, rejection: string, parse: () => unknown): void => {
    try {
      parse();
    } catch (cause) {
      throw unusableFileError(files, name, rejection, cause);
    }
  };
  attempt("tlsCert", "contains no PEM certificate", () => new X509Certificate(cert));
  attempt("tlsKey", "contains no unencrypted PEM private key", () => createPrivateKey(key));
  // An empty file too: Node.js would take it for no CA, and trust its public ones.
  if (ca !== undefined)
    attempt("tlsCa", "contains no PEM certificate, or a corrupt one", () => checkCaBundle(ca));
  if (mirrorClientCa !== undefined)
    attempt("mirrorClientCa", "contains no PEM certificate, or a corrupt one", () =>
      checkCaBundle(mirrorClientCa),
    );
  attempt("tlsKey", "cannot be used with --tls-cert", () => createSecureContext({ cert, key, ca }));
}

/** Parses every certificate. OpenSSL would stop at the first corrupt one and trust only those before it. */
export function checkCaBundle(pem: string): void {
  parseCertificates(pem);
}

function unusableFileError(
  files: Files,
  name: keyof Files,
  rejection: string,
  cause: unknown,
): KvError {
  // OpenSSL's errors have a `reason`, which is their message without the error codes.
  const why = cause instanceof Error && "reason" in cause ? cause.reason : cause;
  const detail = `${flagOf(name)} ${files[name]} ${rejection}: ${String(why)}`;
  return new KvError("option-invalid", detail, {}, { cause });
}

function isSame(a: Credentials, b: Credentials): boolean {
  return (
    a.cert === b.cert && a.key === b.key && a.ca === b.ca && a.mirrorClientCa === b.mirrorClientCa
  );
}

/** The first byte of every TLS connection. No HTTP request begins with it. */
const TLS_HANDSHAKE = 22;

/**
 * Begins each handshake, and its timeout, at the client's first byte. A client that opens thousands of connections at
 * once takes seconds to use them.
 *
 * With `allowPlaintext`, other connections are accepted too. They are emitted as `secureConnection`, so listeners
 * must expect sockets that are not TLSSockets.
 */
function beginAtFirstByte(
  server: Server,
  { allowPlaintext, waitMs }: { readonly allowPlaintext: boolean; readonly waitMs: number },
): void {
  const beginTls = takeHandshakeListener(server);
  server.on("connection", (socket: Socket) => {
    const giveUp = (): void => void socket.destroy();
    socket.setTimeout(waitMs);
    socket.once("timeout", giveUp);
    // An error without a listener would end the process.
    socket.once("error", giveUp);
    socket.once("readable", () => {
      const first: unknown = socket.read(1);
      socket.off("timeout", giveUp).setTimeout(0);
      if (!(first instanceof Uint8Array)) return giveUp();
      socket.unshift(first);
      if (!allowPlaintext || first[0] === TLS_HANDSHAKE) beginTls(socket);
      else server.emit("secureConnection", socket);
      socket.off("error", giveUp);
    });
  });
}

/** node:tls starts the handshake in its `connection` listener. Removes that, so that the caller can replace it. */
function takeHandshakeListener(server: Server): (socket: Socket) => void {
  const [beginTls, ...others] = server.listeners("connection");
  assert(beginTls !== undefined && others.length === 0, "the server has one connection listener");
  server.removeAllListeners("connection");
  return (socket) => beginTls.call(server, socket);
}
