import { concatBytes, utf8 } from "../encoding/bytes.ts";
import { KEY_BYTES_MAX, type BucketName, type Key } from "../ids.ts";
import { Seal, type SealOptions } from "../access/seal.ts";

export interface Listing {
  readonly bucket: BucketName;
  readonly prefix: Uint8Array;
  readonly reverse?: boolean | undefined;
}

/**
 * Converts listing positions to and from client cursors, which are opaque, signed, and bound to one listing.
 * A cursor contains the last key examined, so it stays valid across changes of nodes and layouts.
 *
 * The token omits the prefix, which the request repeats, so cursor and prefix together are never much longer than the
 * longest key.
 */
export class CursorTokens {
  readonly #seal: Seal;

  constructor(
    secrets: SealOptions["secrets"],
    signer?: SealOptions["signer"],
    identity?: SealOptions["identity"],
  ) {
    this.#seal = new Seal({
      purpose: "quorate list cursor 1",
      code: "cursor-invalid",
      madeFor: "for another bucket, prefix or direction, or not by this cluster",
      advice: "list again without the cursor",
      secrets,
      signer,
      identity,
    });
  }

  /** @param key begins with the prefix */
  tokenOf(listing: Listing, key: Key): string {
    return this.#seal.seal(key.subarray(listing.prefix.length), signedParts(listing, key));
  }

  /** @throws KvError `cursor-invalid` */
  parse(listing: Listing, token: string): Key {
    const keyOf = (rest: Uint8Array): Uint8Array => concatBytes([listing.prefix, rest]);
    const key = keyOf(this.#seal.open(token, (rest) => signedParts(listing, keyOf(rest))));
    if (key.length >= 1 && key.length <= KEY_BYTES_MAX) return key as Key;
    throw this.#seal.refusal("it contains no key");
  }
}

/** The signed bytes, unambiguously encoded: the bucket, the direction, the length of the prefix, and the key. */
function signedParts({ bucket, prefix, reverse }: Listing, key: Uint8Array): readonly Uint8Array[] {
  return [
    utf8(bucket),
    Uint8Array.of(reverse === true ? 1 : 0, prefix.length >> 8, prefix.length),
    key,
  ];
}
