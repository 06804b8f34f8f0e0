import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import type { ByteText } from "../names/byte-text.ts";

/** The actions that a user can take on a key. */
export type Action = "edit" | "replace" | "merge" | "expiry" | "add" | "delete";

export interface AboutValue {
  readonly bucket: Bucket;
  readonly keyName: ByteText;
  /** The action in progress; undefined if the user is only viewing. */
  readonly action: Action | undefined;
  readonly onAction: (action: Action | undefined) => void;
  /** Called after the action has changed the key. */
  readonly onChanged: () => void;
}
