import type { Plan } from "../../../../client/calls/plan-calls.ts";
import { shareText } from "./shares.ts";
import { byName } from "../format.ts";

const NAMED_MAX = 4;

/** Tables of each member's current and planned share of the keys, and of how much it must copy. */
export function Ownership({ plan }: { readonly plan: Plan }) {
  return (
    <>
      {plan.holdings.map(({ buckets, members, n, nextN }) => (
        <table key={`${n} ${nextN}`} class="holdings">
          <caption>
            {n === nextN ? copies(n) : `${copies(n)}, changing to ${nextN}`}: {named(buckets)}
          </caption>
          <thead>
            <tr>
              <th>Member</th>
              <th>Current</th>
              <th>Planned</th>
              <th>To transfer</th>
            </tr>
          </thead>
          <tbody>
            {members
              .toSorted((a, b) => byName(a.id, b.id))
              .map(({ id, next, now, toCopy }) => (
                <tr key={id} class={now === next && toCopy === 0 ? "soft" : ""}>
                  <th scope="row">{id}</th>
                  <td>{shareText(now)}</td>
                  <td>{shareText(next)}</td>
                  <td>{shareText(toCopy)}</td>
                </tr>
              ))}
          </tbody>
        </table>
      ))}
    </>
  );
}

function copies(n: number): string {
  return n === 1 ? "1 replica per key" : `${n} replicas per key`;
}

function named(buckets: readonly string[]): string {
  const others = buckets.length - NAMED_MAX;
  const names = buckets.slice(0, NAMED_MAX).join(", ");
  return others > 0 ? `${names} and ${others} more` : names;
}
