import type { Mode } from "./bucket.ts";
import { KvError } from "../errors.ts";
import type { BucketName } from "../ids.ts";
import { isConditional, type Condition } from "../version/strong/condition.ts";
import type { Update } from "../version/update.ts";
import { KEY_OPERATIONS } from "../key-operations.ts";

/** Request options that not every mode supports. */
export interface ModeChoices {
  readonly r?: unknown;
  readonly w?: unknown;
  readonly durability?: unknown;
  readonly context?: string | undefined;
  readonly condition?: Condition | undefined;
  readonly update?: Update | undefined;
  readonly lease?: boolean | undefined;
  readonly keepTtl?: boolean | undefined;
  readonly expiresBy?: unknown;
  readonly wait?: unknown;
  readonly restoreStart?: unknown;
}

/**
 * Rejects options that a bucket of this mode would ignore or only partly honour.
 *
 * @throws KvError `bucket-mode-unfit`, `conditional-needs-strong-bucket`
 */
export function checkModeCompatibility(bucket: BucketName, mode: Mode, choices: ModeChoices): void {
  if (choices.context !== undefined && mode !== "siblings") {
    const detail = `bucket '${bucket}' keeps a single version of each key, so it takes no causal context`;
    throw new KvError("bucket-mode-unfit", detail);
  }
  if (choices.restoreStart !== undefined && mode !== "lww") {
    const detail = `bucket '${bucket}' has mode ${mode}, and only lww takes 'restoreStart'`;
    throw new KvError("bucket-mode-unfit", detail);
  }
  if (mode === "strong") rejectQuorumChoices(bucket, choices);
  else rejectStrongChoices(bucket, mode, choices);
}

function rejectQuorumChoices(bucket: BucketName, choices: ModeChoices): void {
  if (choices.r !== undefined) throw notInStrongBucket(bucket, "r");
  if (choices.w !== undefined) throw notInStrongBucket(bucket, "w");
  if (choices.durability !== undefined) throw notInStrongBucket(bucket, "durability");
}

function notInStrongBucket(bucket: BucketName, name: keyof ModeChoices): KvError {
  const detail = `bucket '${bucket}' is strong and takes no '${name}': a majority decides each request and stores each write on disk`;
  return new KvError("bucket-mode-unfit", detail);
}

function rejectStrongChoices(bucket: BucketName, mode: Mode, choices: ModeChoices): void {
  if (choices.update !== undefined) {
    const { risk } = KEY_OPERATIONS[choices.update.kind].update;
    const detail = `bucket '${bucket}' has mode ${mode}, in which ${risk}; use a strong bucket: kv bucket create NAME --mode strong`;
    throw new KvError("bucket-mode-unfit", detail);
  }
  if (choices.wait !== undefined) {
    const detail = `bucket '${bucket}' has mode ${mode}, in which a write cannot wait for a key to have no value; use a strong bucket: kv bucket create NAME --mode strong`;
    throw new KvError("bucket-mode-unfit", detail);
  }
  if (isConditional(choices.condition) || choices.lease === true) {
    const detail = `bucket '${bucket}' has mode ${mode}, which cannot check and write in one step`;
    throw new KvError("conditional-needs-strong-bucket", detail);
  }
  if (choices.keepTtl === true) {
    const detail = `bucket '${bucket}' has mode ${mode}, in which a put does not see the current expiry, so it takes no 'keepTtl'; use a strong bucket: kv bucket create NAME --mode strong`;
    throw new KvError("bucket-mode-unfit", detail);
  }
}
