import { describe } from "vitest";
import type { FrontProgram } from "./front.ts";
import { HAPROXY, NGINX } from "./front-programs.ts";
import { needs } from "../needs.ts";

/** Runs the same suite for each proxy. A missing proxy is a named skip, or a failure in CI. */
export function describeFronts(name: string, suite: (program: FrontProgram) => void): void {
  for (const program of [NGINX, HAPROXY]) {
    describe.skipIf(!needs(program.program))(`${program.name}: ${name}`, () => {
      suite(program);
    });
  }
}
