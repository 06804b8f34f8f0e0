import type { NodeId } from "../ids.ts";
import type { ClusterConfig } from "./cluster-config.ts";
import { isEarlier } from "../releases/release.ts";

/** What a node knows of the program that a member runs. */
export interface MemberReleaseInfo {
  readonly id: NodeId;
  /** undefined: the member is not connected. */
  readonly release: string | undefined;
  /** Since when no earlier release has used its directory; undefined: unknown, or one uses it now. 0: none ever did. */
  readonly since: number | undefined;
  /** Of the cluster, if it is final as far as the member knows. */
  readonly identity: string | undefined;
  /** Names its directory. */
  readonly directoryId?: string | undefined;
}

/** Why the cluster cannot become final at a release yet; undefined: it can. */
export function finalisationBlocker(
  release: string,
  { layout }: ClusterConfig,
  programs: readonly MemberReleaseInfo[],
): string | undefined {
  const awaited = programs.flatMap(({ id, release: running }) => {
    if (running === undefined) return [`${id} is not connected`];
    return isEarlier(running, release) ? [`${id} runs ${running}`] : [];
  });
  if (layout.transfer !== undefined) awaited.push("members are joining or leaving");
  return awaited.length === 0 ? undefined : awaited.join(", ");
}

/**
 * When the upgrade becomes final by itself, in milliseconds since 1970; undefined: never, or not before every member
 * runs the release. Members whose directories no earlier release has used have nothing to go back to, and do not wait.
 */
export function finalAtMs(
  programs: readonly MemberReleaseInfo[],
  { finaliseAfterMs }: { readonly finaliseAfterMs: number },
): number | undefined {
  const since = Math.max(...programs.map((member) => member.since ?? Infinity));
  if (since === Infinity) return undefined;
  if (since === 0) return 0;
  return finaliseAfterMs === 0 ? undefined : since + finaliseAfterMs;
}
