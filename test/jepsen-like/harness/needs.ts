import type { Fault, Need } from "../nemesis/fault.ts";
import { FAULTS } from "../nemesis/faults.ts";
import type { RequirementReport } from "./doctor.ts";
import type { RunOptions } from "./run-options.ts";

/** Faults by their names. */
export function faultsNamed(names: readonly string[]): readonly Fault[] {
  return names.flatMap((name) => FAULTS.get(name) ?? []);
}

/**
 * What a run requires of the machine. If its faults work with either kind of link, the run uses
 * namespaces, or proxies if namespaces are unavailable.
 *
 * @throws if its faults require both kinds.
 */
export function needsOf(
  { faults, links, releases, join }: Pick<RunOptions, "faults" | "links" | "releases" | "join">,
  doctor: RequirementReport,
): ReadonlySet<Need> {
  const needs = new Set(faultsNamed(faults).flatMap((fault) => fault.needs));
  if (links !== undefined) needs.add(links);
  if (releases === "mixed") needs.add("history");
  // A node's mount namespace would keep the other nodes' disks mounted after a power cut.
  if (needs.has("dns") && needs.has("loop disks"))
    throw new Error("silent-dns cannot be combined with faults that need loop disks");
  // Proxies exist only for the initial members.
  if (join === true && needs.has("links")) needs.add("namespaces");
  if (needs.has("namespaces") && needs.has("proxies")) {
    const wanting = (need: Need): string =>
      faultsNamed(faults)
        .filter((fault) => fault.needs.includes(need))
        .map(({ name }) => name)
        .concat(links === need ? ["--links"] : [])
        .concat(join === true && need === "namespaces" ? ["--join"] : [])
        .join(", ");
    throw new Error(
      `a run cannot use both kinds of links: namespaces for ${wanting("namespaces")}, proxies for ${wanting("proxies")}`,
    );
  }
  if (needs.delete("links") && !needs.has("namespaces") && !needs.has("proxies")) {
    needs.add(doctor.get("namespaces") === undefined ? "namespaces" : "proxies");
  }
  return needs;
}
