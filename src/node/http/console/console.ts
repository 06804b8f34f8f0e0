import { readdir, readFile } from "node:fs/promises";
import { createHash } from "node:crypto";
import { extname, join } from "node:path";
import type { Logger } from "../../../ports/telemetry.ts";
import { packageFolder } from "../../io/files/package-folder.ts";
import { codingFor, compressed, type Coding } from "../response/content-coding.ts";
import { clientHasVersion } from "../request/conditions.ts";
import { splitTarget } from "../request/target.ts";
import type { Exchange } from "../exchange.ts";
import type { Route } from "../routes/route.ts";

const TYPES: ReadonlyMap<string, string> = new Map([
  [".css", "text/css; charset=utf-8"],
  [".html", "text/html; charset=utf-8"],
  [".js", "text/javascript; charset=utf-8"],
  [".svg", "image/svg+xml"],
  [".txt", "text/plain; charset=utf-8"],
]);
/** The pattern of the hashed names that esbuild produces in scripts/bundle-pages.mjs. */
const NAMED_BY_CONTENT = /-[0-9A-Z]{8}\.\w+$/;

const CONTENT_SECURITY_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self' data: blob:",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join("; ");
/** Replaces the sandboxing headers that are sent with values. The pages may load resources from this node only. */
const CONSOLE_SECURITY_HEADERS: readonly string[] = Object.entries({
  "X-Content-Type-Options": "nosniff",
  "Content-Security-Policy": CONTENT_SECURITY_POLICY,
  "Cross-Origin-Resource-Policy": "same-origin",
  "Referrer-Policy": "same-origin",
}).flat();

/** The URL path of each directory's index.html. */
const INDEXES: Readonly<Record<string, string>> = { console: "/", playground: "/playground/" };
/** Redirects for paths that users type. They are relative, because a proxy may serve the node under a path prefix. */
const REDIRECTS: Readonly<Record<string, string>> = {
  "/console": "./",
  "/console/": "../",
  "/playground": "playground/",
};

/**
 * Serves the static files of two web applications from memory: the console at `/`, and the playground. The files
 * contain no secrets, so their routes need no authentication (`isOpen`).
 */
export class Console {
  readonly #routes: ReadonlyMap<string, Route>;

  private constructor(files: readonly ServedFile[]) {
    const pages = files.map(([path, file]) =>
      routeTo(path, (exchange) => respondWithFile(exchange, file)),
    );
    const redirects = Object.entries(REDIRECTS).map(([path, location]) =>
      routeTo(path, (exchange) => exchange.respond(308, ["Location", location])),
    );
    this.#routes = new Map([...pages, ...redirects].map((route) => [route.path, route]));
  }

  /** @returns undefined if the files cannot be read; the node then runs without a console */
  static async open(
    log: Logger,
    folder = join(packageFolder(), "dist"),
  ): Promise<Console | undefined> {
    try {
      const found = Object.entries(INDEXES).map(([app, indexPath]) =>
        readApp(folder, app, indexPath),
      );
      return new Console((await Promise.all(found)).flat());
    } catch (error) {
      log.warn({ err: error }, "the console is disabled: its files cannot be read");
      return undefined;
    }
  }

  /** Ignores the query string, which is for the page's own scripts. */
  routeOf(url: string): Route | undefined {
    return this.#routes.get(splitTarget(url).path);
  }
}

function routeTo(path: string, handle: Route["handle"]): Route {
  return { path, methods: ["GET", "HEAD"], handle, isOpen: true };
}

async function respondWithFile(exchange: Exchange, file: ConsoleFile): Promise<void> {
  const { request } = exchange;
  const headers = Object.entries({
    // Weak, because all content codings share one ETag.
    ETag: `W/${file.etag}`,
    "Cache-Control": file.isImmutable ? "public, max-age=31536000, immutable" : "no-cache",
    Vary: "Accept-Encoding",
  }).flat();
  if (clientHasVersion(request, file.etag)) return exchange.respond(304, headers);
  const coding = codingFor(request);
  const body = coding === undefined ? file.content : await file.coded(coding);
  headers.push("Content-Type", file.type);
  if (coding !== undefined) headers.push("Content-Encoding", coding);
  exchange.response.securityHeaders = CONSOLE_SECURITY_HEADERS;
  // Skip the node's limit on the memory of unsent responses: all of these share the same cached bytes.
  exchange.exemptFromBudget();
  exchange.respond(200, headers, body);
}

interface ConsoleFile {
  readonly type: string;
  /** A hash of the uncompressed content. */
  readonly etag: string;
  /** The file name contains a content hash, so browsers can cache the file indefinitely. */
  readonly isImmutable: boolean;
  readonly content: Uint8Array;
  /** The compressed content, computed on first use and then cached. */
  coded(coding: Coding): Promise<Uint8Array>;
}

type ServedFile = readonly [urlPath: string, file: ConsoleFile];

async function readApp(folder: string, app: string, indexPath: string): Promise<ServedFile[]> {
  const files = await readConsoleFiles(join(folder, app));
  return [...files].map(([name, file]) => [
    name === "index.html" ? indexPath : `/${app}/${name}`,
    file,
  ]);
}

/**
 * Reads all files in a directory, by name.
 * @throws if the directory does not exist
 */
async function readConsoleFiles(folder: string): Promise<ReadonlyMap<string, ConsoleFile>> {
  const names = await readdir(folder);
  const files = names.map(
    async (name) => [name, fileOf(name, await readFile(join(folder, name)))] as const,
  );
  return new Map(await Promise.all(files));
}

function fileOf(name: string, content: Uint8Array): ConsoleFile {
  const codings = new Map<Coding, Promise<Uint8Array>>();
  return {
    type: TYPES.get(extname(name)) ?? "application/octet-stream",
    etag: `"${createHash("sha256").update(content).digest("hex").slice(0, 16)}"`,
    isImmutable: NAMED_BY_CONTENT.test(name),
    content,
    coded(coding) {
      return codings.getOrInsertComputed(coding, () => compressed(content, coding));
    },
  };
}
