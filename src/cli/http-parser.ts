import { flushCompileCache } from "node:module";
import { setFlagsFromString } from "node:v8";

/** A hundred times V8's default. */
const TIERING_BUDGET = 1_300_000_000;

/**
 * undici's HTTP parser is one large WebAssembly function, which V8 optimises during the first response. That takes a
 * fifth of the CPU time of a `kv get`. With this budget, only a command that makes many requests pays for it.
 *
 * Call it once the client is loaded: compiled code is cached for one set of flags.
 */
export function deferParserOptimisation(): void {
  flushCompileCache();
  setFlagsFromString(`--wasm-tiering-budget=${TIERING_BUDGET}`);
}
