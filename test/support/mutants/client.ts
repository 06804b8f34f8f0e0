import type { Mutant } from "./mutant.ts";

const JOIN_IN_FLIGHT = `{
  const put = (this.puts ??= new Map()).get(keys[0]?.path);
  if (call.mergeable?.op === "get" && put?.stage === "busy" && !put.isAnswered) {
    put.merged = { members: [...(put.merged?.members ?? [put]), ticket], last: put.merged?.last ?? put };
    if (place.claims[0].lane.firstWrite === undefined) this.order.markSent(place);
    else put.merged.members.pop();
  }
  return result;
}
if (call.mergeable?.op === "put") (this.puts ??= new Map()).set(keys[0].path, ticket);`;

/** Faults of the client's call order. `test/unit/client/sending/order` must detect each. */
export const CLIENT_MUTANTS: ReadonlyMap<string, Mutant> = new Map([
  [
    "get-joins-put-in-flight",
    {
      breaks: "a get is answered by a put that was sent before the get was called",
      file: "src/client/sending/scheduler",
      find: "if (!this.order.enter(place)) return result;",
      replace: `if (!this.order.enter(place)) ${JOIN_IN_FLIGHT}`,
    },
  ],
  [
    "abandoned-write-is-forgotten",
    {
      breaks: "the next write of a key does not settle the one that has timed out",
      file: "src/client/sending/scheduler",
      find: "if (ticket.hasUnknownAttempt) this.#abandon(ticket);",
      replace: "",
    },
  ],
]);
