import { dirname } from "node:path";
import { EXIT } from "../exit-code.ts";
import type { Output } from "../output/output.ts";
import { backupsWithId } from "./folder.ts";
import { compareCluster, hasBucket, type Manifest } from "./manifest.ts";

/** Warns of each bucket that a backup lacks, and says where to find it. @returns the exit code */
export async function reportOmitted(
  { path, manifest }: { readonly path: string; readonly manifest: Omit<Manifest, "blocks"> },
  output: Output,
): Promise<number> {
  const { clusterId, omitted } = manifest;
  if (omitted === undefined) return EXIT.ok;
  const nearby = path === "-" ? [] : await backupsWithId(clusterId, dirname(path)).catch(() => []);
  const own = nearby.filter((one) => compareCluster(one.manifest, manifest) !== "other");
  for (const { bucket, reason } of omitted) {
    const other = own.findLast((one) => hasBucket(one.manifest, bucket));
    const where = other
      ? `; its newest copy is in '${other.path}' (restore it with --only ${bucket})`
      : "";
    await output.warn(`the backup is partial: it lacks bucket '${bucket}' (${reason})${where}`);
  }
  return EXIT.checkFailed;
}
