import { describe } from "vitest";
import type { FrontProgram } from "./front.ts";
import { HAPROXY, NGINX } from "./front-programs.ts";
import { frontStubs } from "./fronted-stubs.ts";
import type { StubHandler, FrontedStubs, StubOptions } from "./fronted-stubs.ts";
import { needs } from "../needs.ts";

/** Runs the same suite for each proxy. A missing proxy is a named skip, or a failure in CI. */
export function describeFronts(name: string, suite: (program: FrontProgram) => void): void {
  for (const program of [NGINX, HAPROXY]) {
    describe.skipIf(!needs(program.program))(`${program.name}: ${name}`, () => {
      suite(program);
    });
  }
}

interface SizedFront {
  readonly program: FrontProgram;
  readonly size: number;
  /** Starts the proxy in front of `size` stub nodes. */
  readonly start: (behave: StubHandler, options?: StubOptions) => Promise<FrontedStubs>;
}

/** Runs the same suite for each proxy and cluster size. One and two nodes each have their own upstream groups in nginx. */
export function describeFrontSizes(name: string, suite: (front: SizedFront) => void): void {
  for (const size of [1, 2, 3, 7]) {
    describeFronts(`${name} (nodes=${size})`, (program) => {
      suite({
        program,
        size,
        start: (behave, options) => frontStubs(program, behave, { ...options, size }),
      });
    });
  }
}
