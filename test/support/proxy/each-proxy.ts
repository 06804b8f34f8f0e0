import { describe } from "vitest";
import type { ProxyProgram } from "./proxy.ts";
import { HAPROXY, NGINX } from "./proxy-programs.ts";
import {
  startProxyWithStubs,
  type StubHandler,
  type ProxyWithStubs,
  type StubOptions,
} from "./proxy-with-stubs.ts";
import { needs } from "../needs.ts";

/** Runs the same suite for each proxy. A missing proxy is a named skip, or a failure in CI. */
export function describeEachProxy(name: string, suite: (program: ProxyProgram) => void): void {
  for (const program of [NGINX, HAPROXY]) {
    describe.skipIf(!needs(program.program))(`${program.name}: ${name}`, () => {
      suite(program);
    });
  }
}

interface ProxyVariant {
  readonly program: ProxyProgram;
  readonly size: number;
  /** Starts the proxy in front of `size` stub nodes. */
  readonly start: (handler: StubHandler, options?: StubOptions) => Promise<ProxyWithStubs>;
}

/** Runs the same suite for each proxy and cluster size. One and two nodes each have their own upstream groups in nginx. */
export function describeEachProxyAndSize(name: string, suite: (proxy: ProxyVariant) => void): void {
  for (const size of [1, 2, 3, 7]) {
    describeEachProxy(`${name} (nodes=${size})`, (program) => {
      suite({
        program,
        size,
        start: (handler, options) => startProxyWithStubs(program, handler, { ...options, size }),
      });
    });
  }
}
