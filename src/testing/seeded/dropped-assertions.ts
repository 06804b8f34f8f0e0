import { KvClient } from "../../client/client.ts";
import type { Work } from "../../client/transactions/transactions.ts";
import { hasCode, messageOf } from "../../core/errors.ts";
import { replacements, type Replacement } from "./replacement.ts";

/**
 * `transact` throws its function's error only after the cluster has confirmed what the function read. If a fault prevents
 * that, the caller sees an ordinary failure, and a test would pass although one of its assertions has failed. A round
 * that has lost a conflict is not reported, because its reads are known to be stale.
 */
export function droppedAssertions(): Replacement[] {
  return replacements(KvClient.prototype, {
    async transact(run, [work, ...rest]: [Work<unknown>, ...unknown[]], original) {
      if (typeof work !== "function") return original(work, ...rest);
      let lastRound: Promise<unknown> | undefined;
      const watched: Work<unknown> = (tx) => (lastRound = Promise.try(work, tx));
      try {
        return await original(watched, ...rest);
      } catch (error) {
        // After a timeout, the function is still running.
        lastRound?.catch((thrown: unknown) => {
          if (thrown !== error && isAssertion(thrown) && !hasCode(error, "contention"))
            run.fail(dropped(thrown, error));
        });
        throw error;
      }
    },
  });
}

/** Of node:assert, vitest or Jest. */
function isAssertion(thrown: unknown): thrown is Error {
  const error = Object(thrown) as Partial<Error>;
  return error.name === "AssertionError" || "matcherResult" in error;
}

function dropped(assertion: Error, failure: unknown): Error {
  return new Error(
    `an assertion failed inside transact: ${assertion.message}\nIts reads were never confirmed (${messageOf(failure)}), so several keys may show a state that never existed. To assert only on confirmed values, return them from the function.`,
    { cause: assertion },
  );
}
