import { once } from "node:events";
import { createServer, type IncomingHttpHeaders, type RequestListener } from "node:http";
import { createServer as createTlsServer, type ServerOptions } from "node:https";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";

export interface CollectedSpan {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId: string | undefined;
  readonly traceState: string | undefined;
  readonly name: string;
  /** The attributes of the span and of its resource. */
  readonly attributes: Readonly<Record<string, unknown>>;
}

interface Export {
  readonly path: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

export interface Collector extends AsyncDisposable {
  readonly url: string;
  readonly exports: readonly Export[];
  /** Decodes the exports, which must be OTLP in JSON. */
  spans(): readonly CollectedSpan[];
}

type Attributes = readonly { readonly key: string; readonly value: object }[];

interface OtlpJson {
  readonly resourceSpans: readonly {
    readonly resource: { readonly attributes: Attributes };
    readonly scopeSpans: readonly {
      readonly spans: readonly (Omit<CollectedSpan, "attributes"> & { attributes: Attributes })[];
    }[];
  }[];
}

/** A trace collector on loopback that keeps what it receives. One that `hangs` never responds. */
export async function openCollector(
  behaviour: "responds" | "hangs" = "responds",
  tls?: ServerOptions,
): Promise<Collector> {
  const exports: Export[] = [];
  const listener: RequestListener = (request, response) => {
    buffer(request).then(
      (body) => {
        exports.push({ path: request.url ?? "", headers: request.headers, body });
        if (behaviour === "responds") response.end();
      },
      () => response.destroy(),
    );
  };
  const server = tls === undefined ? createServer(listener) : createTlsServer(tls, listener);
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    url: `${tls === undefined ? "http" : "https"}://127.0.0.1:${(server.address() as AddressInfo).port}`,
    exports,
    spans: () => exports.flatMap(({ body }) => spansOf(JSON.parse(String(body)) as OtlpJson)),
    async [Symbol.asyncDispose]() {
      server.closeAllConnections();
      await once(server.close(), "close");
    },
  };
}

function spansOf({ resourceSpans }: OtlpJson): readonly CollectedSpan[] {
  return resourceSpans.flatMap(({ resource, scopeSpans }) =>
    scopeSpans
      .flatMap(({ spans }) => spans)
      .map((span) => {
        const all = [...resource.attributes, ...span.attributes];
        const entries = all.map(
          ({ key, value }) => [key, Object.values(value)[0] as unknown] as const,
        );
        return { ...span, attributes: Object.fromEntries(entries) };
      }),
  );
}
