import { needsFsyncFaults } from "../nemesis/fsync.ts";
import { needsDns } from "../nemesis/dns.ts";
import { FAULTS } from "../nemesis/faults.ts";
import type { Need } from "../nemesis/fault.ts";
import { needsLoopDisks } from "../nemesis/loop-disk.ts";
import { needsPreviousReleases } from "../../support/previous-release/release.ts";
import { needsNetwork } from "../nemesis/network.ts";

/**
 * For each requirement, why the machine does not meet it, or undefined if it does. Proxies are not
 * listed, because they work everywhere.
 */
export type RequirementReport = ReadonlyMap<Need, string | undefined>;

const PROBES: readonly (readonly [need: Need, probe: () => boolean, lacks: string])[] = [
  ["namespaces", needsNetwork, "root, network namespaces, iproute2, nftables and util-linux"],
  ["dns", needsDns, "root, mount namespaces, dnsmasq-base, mount and util-linux"],
  ["loop disks", needsLoopDisks, "root, loop devices, xfsprogs, e2fsprogs and mount"],
  ["strace", needsFsyncFaults, "strace, and permission to trace"],
  ["history", needsPreviousReleases, "git, and the project's full history"],
];

/** Probes the machine for what faults require, and leaves nothing behind. */
export function checkRequirements(): RequirementReport {
  return new Map(PROBES.map(([need, probe, lacks]) => [need, probe() ? undefined : lacks]));
}

/** Describes which of these requirements the machine does not meet. */
export function unmetRequirements(
  examination: RequirementReport,
  needs: readonly Need[],
): readonly string[] {
  return [...new Set(needs)].flatMap((need) => {
    const lacks = examination.get(need);
    return lacks === undefined ? [] : [`${need}: needs ${lacks}`];
  });
}

export function requirementsText(examination: RequirementReport): string {
  const width = Math.max(...[...FAULTS.keys()].map(({ length }) => length));
  return [...FAULTS.values()]
    .map(({ name, doc, needs }) => {
      const [lacks] = unmetRequirements(examination, needs);
      return `${lacks === undefined ? "yes" : "no "} ${name.padEnd(width)}  ${lacks ?? doc}`;
    })
    .join("\n");
}
