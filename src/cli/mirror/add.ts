import { MIRRORS_MAX } from "../../core/layout/bucket-change.ts";
import { LOST_SITE_DOC } from "../../core/mirror/obstacles.ts";
import type { MirrorStatus } from "../../core/mirror/status.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { shellWord } from "../output/quoting.ts";
import { endpointsOf, type GlobalFlags } from "../settings/global-flags.ts";
import { forEachBucket, type MirrorContext } from "./context.ts";
import type { MirrorClient } from "./mirror-client.ts";
import { waitForCopy } from "./wait.ts";

export interface AddFlags extends GlobalFlags {
  readonly to?: readonly string[];
  readonly from?: readonly string[];
  readonly twoWay?: boolean;
  readonly replace?: boolean;
  readonly wait?: boolean;
  readonly retainedBytesMax?: number;
}

/** The buckets of `--all`: with `--to` those of this site, and with `--from` those that the peer offers. */
export async function bucketsToAdd(
  client: MirrorClient,
  flags: AddFlags,
): Promise<readonly string[]> {
  const peerUrls = peerUrlsOf(flags);
  if (flags.from !== undefined) {
    const offered = await client.peerBuckets(peerUrls);
    const role = flags.twoWay === true ? "two-way" : "source";
    const names = offered.filter((each) => each.role === role).map(({ bucket }) => bucket);
    if (names.length > 0) return names;
    const advice =
      "Run `kv mirror add --all --to URLS` there first. Give --two-way at both sites or at neither.";
    throw new CliError(EXIT.conflict, `the peer has no mirror with the role ${role}`, advice);
  }
  const [names, { mirrors }] = await Promise.all([client.bucketNames(), client.list()]);
  if (names.length > MIRRORS_MAX)
    throw new CliError(
      EXIT.conflict,
      `this site has ${names.length} buckets, and a cluster has at most ${MIRRORS_MAX} mirrors`,
      "Name the buckets instead of --all.",
    );
  return names.filter(
    (name) => !mirrors.some(({ bucket, role }) => bucket === name && role === "target"),
  );
}

export async function add(
  context: MirrorContext,
  flags: AddFlags,
): Promise<readonly MirrorStatus[]> {
  const { client, output, selection } = context;
  const { to, twoWay, replace, retainedBytesMax, wait } = flags;
  const direction = to === undefined ? "from" : "to";
  const settings = { peerUrls: peerUrlsOf(flags), twoWay, replace, retainedBytesMax };
  const statuses = await forEachBucket(context, async (bucket) => {
    const status = await client.apply(bucket, { action: "add", direction, ...settings });
    if (wait !== true || status.state !== "active" || status.problem === null) return status;
    throw new CliError(
      EXIT.conflict,
      `the mirror exists, but makes no progress: ${status.problem}`,
    );
  });
  if (statuses.some(({ state }) => state === "waiting")) {
    const own = shellWord(endpointsOf(flags).join(","));
    const command = `kv mirror add ${selection} --from ${own}${twoWay === true ? " --two-way" : ""} --wait`;
    await output.note(
      `now run this at the other site, with URLs that its nodes can reach:\n  ${command}\n` +
        `if this site has lost the data that the other one has, follow ${LOST_SITE_DOC} instead`,
    );
  }
  return wait === true ? waitForCopy(context, statuses) : statuses;
}

function peerUrlsOf(flags: AddFlags): readonly string[] {
  const peerUrls = flags.to ?? flags.from;
  if (peerUrls === undefined) {
    const advice = "Use --to at the site that has the data, and then --from at the other.";
    throw new CliError(EXIT.usage, "--to or --from is required", advice);
  }
  if (endpointsOf(flags).some((endpoint) => peerUrls.includes(endpoint)))
    throw new CliError(
      EXIT.usage,
      "the peer's URL is an endpoint of this site; give that of the other site",
    );
  return peerUrls;
}
