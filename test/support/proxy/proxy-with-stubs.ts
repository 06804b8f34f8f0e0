import { expect, onTestFinished } from "vitest";
import { ERROR_DOCS } from "../../../src/core/error-docs.ts";
import { ERRORS, type ErrorCode } from "../../../src/core/errors.ts";
import { startProxy, type RunningProxy, type ProxyOptions, type ProxyProgram } from "./proxy.ts";
import type { RawResponse } from "../http/raw-http.ts";
import {
  startStubNode,
  type StubResponse,
  type Behaviour,
  type ReceivedRequest,
  type StubNode,
} from "../fakes/stub-node.ts";
import { repeatsTitle } from "../wording.ts";

const READY: StubResponse = { status: 200 };
const NOT_READY: StubResponse = { status: 503 };

export interface StubOptions extends Omit<ProxyOptions, "upstreams"> {
  /** What every node reports on `/readyz`. */
  readonly isReady?: boolean;
  /** The number of nodes; 3 by default. */
  readonly size?: number;
}

export interface ProxyWithStubs {
  readonly proxy: RunningProxy;
  readonly port: number;
  readonly nodes: readonly [StubNode, ...StubNode[]];
  /** Every request that reached any node, in order, without readiness probes. */
  readonly forwarded: readonly ReceivedRequest[];
}

/** `nth` counts how often the proxy has forwarded this request: 1 is the first attempt, 2 the second. */
export type StubHandler = (received: ReceivedRequest, nth: number) => Behaviour;

/** Runs the real proxy in front of stub nodes that use `handler`, until the test ends. */
export async function startProxyWithStubs(
  program: ProxyProgram,
  handler: StubHandler,
  { isReady = true, size = 3, ...options }: StubOptions = {},
): Promise<ProxyWithStubs> {
  const forwarded: ReceivedRequest[] = [];
  const tries = new Map<string, number>();
  const receive = (received: ReceivedRequest): Behaviour => {
    if (received.target === "/readyz") return isReady ? READY : NOT_READY;
    forwarded.push(received);
    const request = String(received.headers["kv-request-id"]);
    const nth = (tries.get(request) ?? 0) + 1;
    tries.set(request, nth);
    return handler(received, nth);
  };
  const nodes: [StubNode, ...StubNode[]] = [await startStubNode(receive)];
  while (nodes.length < size) nodes.push(await startStubNode(receive));
  onTestFinished(async () => {
    for (const node of nodes) await node.close();
  });
  const proxy = await startProxy(program, {
    ...options,
    upstreams: nodes.map(({ address }) => address),
  });
  onTestFinished(() => proxy.stop());
  return { proxy, port: proxy.port, nodes, forwarded };
}

/** Expects the proxy's own problem document for `code`, consistent with the error table. */
export function expectProblem(
  response: RawResponse,
  code: ErrorCode,
  members: Readonly<Record<string, unknown>> = {},
): void {
  const { status, outcome, retry } = ERRORS[code];
  expect(response.status).toBe(status);
  expect(response.headers["content-type"]).toBe("application/problem+json");
  expect(response.body).toMatch(/\}\n$/);
  const problem = JSON.parse(response.body);
  expect(repeatsTitle(problem)).toBe(false);
  expect(problem).toEqual({
    type: `/v1/errors/${code}`,
    title: ERROR_DOCS[code].title,
    status,
    detail: expect.stringMatching(/./),
    instance: response.headers["kv-request-id"],
    code,
    outcome,
    retry,
    ...members,
  });
}
