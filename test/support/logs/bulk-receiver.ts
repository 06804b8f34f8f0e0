import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { PROJECT } from "../project.ts";

export type LogDocument = Readonly<Record<string, unknown>>;

interface Mapping {
  readonly type?: string;
  readonly enabled?: boolean;
  readonly properties?: Readonly<Record<string, Mapping>>;
}

export const INDEX_TEMPLATE = JSON.parse(
  readFileSync(join(PROJECT, "deploy/logs/index-template.json"), "utf8"),
) as {
  readonly index_patterns: readonly string[];
  readonly template: { readonly mappings: Mapping };
};

/** Stricter than Elasticsearch, which also turns numbers into text and truncates fractions. */
const ACCEPTS: Readonly<Record<string, (value: unknown) => boolean>> = {
  keyword: (value) => typeof value === "string",
  text: (value) => typeof value === "string",
  long: (value) => /^-?\d+$/.test(String(value)),
  float: (value) => typeof value === "number",
  date: (value) => /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(String(value)),
};

/** Accepts Elasticsearch's bulk requests for a data stream, and checks each field against the index template. */
export class BulkReceiver implements AsyncDisposable {
  /** Violations of the bulk format or of the mappings. */
  readonly problems = new Set<string>();
  /** How many of the next documents are rejected with 429. */
  rejections = 0;
  /** How many of the next requests are stored, but get no response. */
  lostResponses = 0;
  readonly #byId = new Map<string, LogDocument>();
  readonly #server = createServer((request, response) => {
    this.#respond(request).then(
      (body) => (body === undefined ? response.destroy() : response.end(JSON.stringify(body))),
      (error: unknown) => {
        this.problems.add(String(error));
        response.destroy();
      },
    );
  });

  get documents(): readonly LogDocument[] {
    return [...this.#byId.values()];
  }

  async listen(port: number): Promise<void> {
    await once(this.#server.listen(port, "127.0.0.1"), "listening");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  async #respond(request: IncomingMessage): Promise<object | undefined> {
    const { method, url, headers } = request;
    if (url === "/_cat/health") return {};
    if (method !== "POST" || url !== "/_bulk") throw new Error(`unexpected ${method} ${url}`);
    if (!/^application\/(x-nd)?json/.test(headers["content-type"] ?? ""))
      throw new Error("not JSON");
    const lines = (await text(request)).split("\n");
    if (lines.pop() !== "" || lines.length % 2 !== 0) throw new Error("incomplete bulk request");
    const items = [];
    for (let at = 0; at < lines.length; at += 2) {
      items.push({ create: this.#create(lines[at] ?? "", lines[at + 1] ?? "") });
    }
    if (this.lostResponses-- > 0) return undefined;
    return { errors: items.some(({ create }) => create.status !== 201), items };
  }

  #create(action: string, source: string): { readonly _id: string; readonly status: number } {
    // A data stream accepts only `create`, and Elasticsearch 8 rejects `_type`.
    const { create } = JSON.parse(action) as { create?: Record<string, string> };
    const { _index: index = "", _id: id = "", ...others } = create ?? {};
    if (
      !INDEX_TEMPLATE.index_patterns.includes(index) ||
      id === "" ||
      Object.keys(others).length > 0
    ) {
      throw new Error(`invalid action ${action}`);
    }
    if (this.rejections-- > 0) return { _id: id, status: 429 };
    if (this.#byId.has(id)) return { _id: id, status: 409 };
    const document = JSON.parse(source) as LogDocument;
    if (!("@timestamp" in document)) this.problems.add(`no @timestamp in ${source}`);
    for (const problem of mismatches(document, INDEX_TEMPLATE.template.mappings, "")) {
      this.problems.add(problem);
    }
    this.#byId.set(id, document);
    return { _id: id, status: 201 };
  }
}

function mismatches(value: unknown, mapping: Mapping | undefined, path: string): readonly string[] {
  if (mapping === undefined) return [`${path} is not in index-template.json`];
  if (value === null || mapping.enabled === false) return [];
  if (Array.isArray(value)) return value.flatMap((item) => mismatches(item, mapping, path));
  const { type = "object", properties } = mapping;
  if (properties !== undefined && typeof value === "object") {
    return Object.entries(value).flatMap(([name, field]) =>
      mismatches(field, properties[name], path === "" ? name : `${path}.${name}`),
    );
  }
  return ACCEPTS[type]?.(value) === true
    ? []
    : [`${path} is not of type ${type}: ${JSON.stringify(value)}`];
}
