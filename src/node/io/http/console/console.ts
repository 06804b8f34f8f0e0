import { join } from "node:path";
import type { Logger } from "../../../../ports/telemetry.ts";
import { codingFor } from "../response/coding.ts";
import { readerHas } from "../request/conditions.ts";
import { splitTarget } from "../request/target.ts";
import type { Exchange } from "../exchange.ts";
import type { Route } from "../routes/routes.ts";
import { builtFolder, readConsoleFiles } from "./console-files.ts";
import type { ConsoleFile } from "./console-files.ts";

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
/** In the place of what keeps values from running scripts. The pages load what this node serves, and nothing else. */
const FOR_PAGES: readonly string[] = Object.entries({
  "X-Content-Type-Options": "nosniff",
  "Content-Security-Policy": CONTENT_SECURITY_POLICY,
  "Cross-Origin-Resource-Policy": "same-origin",
  "Referrer-Policy": "same-origin",
}).flat();

/** Where the page of each folder is. */
const INDEXES: Readonly<Record<string, string>> = { console: "/", playground: "/playground/" };
/** What people type, and where it leads from there. Relative, because a proxy may have put the node into a folder. */
const WAYS: Readonly<Record<string, string>> = {
  "/console": "./",
  "/console/": "../",
  "/playground": "playground/",
};

/** The console at `/` and the playground: the same files for everybody, with nothing secret in them. */
export class Console {
  readonly #routes: ReadonlyMap<string, Route>;

  private constructor(files: Iterable<readonly [path: string, file: ConsoleFile]>) {
    const shown = [...files].map(([path, file]) =>
      routeTo(path, (exchange) => respondWithFile(exchange, file)),
    );
    const ways = Object.entries(WAYS).map(([path, way]) =>
      routeTo(path, (exchange) => exchange.answer(308, ["Location", way])),
    );
    this.#routes = new Map([...shown, ...ways].map((route) => [route.path, route]));
  }

  /** @returns undefined if the files cannot be read, which keeps no node from its work */
  static async open(log: Logger, folder = builtFolder()): Promise<Console | undefined> {
    try {
      const found = Object.entries(INDEXES).map(async ([name, index]) => {
        const files = await readConsoleFiles(join(folder, name));
        return [...files].map(
          ([file, content]) =>
            [file === "index.html" ? index : `/${name}/${file}`, content] as const,
        );
      });
      return new Console((await Promise.all(found)).flat());
    } catch (error) {
      log.warn({ err: error }, "the console is disabled: its files cannot be read");
      return undefined;
    }
  }

  /** The page may read the query of its address; the node has no use for it. */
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
    // One for all codings, so it promises no equal bytes.
    ETag: `W/${file.etag}`,
    "Cache-Control": file.isLasting ? "public, max-age=31536000, immutable" : "no-cache",
    Vary: "Accept-Encoding",
  }).flat();
  if (readerHas(request, file.etag)) return exchange.answer(304, headers);
  const coding = codingFor(request);
  const body = coding === undefined ? file.content : await file.coded(coding);
  headers.push("Content-Type", file.type);
  if (coding !== undefined) headers.push("Content-Encoding", coding);
  exchange.forBrowsers = FOR_PAGES;
  // Every answer sends the same bytes, which are in memory anyway.
  exchange.respondOverBudget();
  exchange.answer(200, headers, body);
}
