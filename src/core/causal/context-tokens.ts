import { DecodeError } from "../encoding/codec.ts";
import { Seal, type SealOptions } from "../access/seal.ts";
import type { RecordKey } from "../record-key.ts";
import { decodeContext, encodeContext } from "./context.ts";
import { EMPTY_CONTEXT } from "./empty-context.ts";
import { NOTHING_SEEN, type CausalContext } from "./vector-clock.ts";

/** In characters. A token has 27 per actor, and those of releases up to 0.7.0 list every actor that wrote the key. */
const PARSED_LENGTH_MAX = 16 * 1024;

/**
 * Converts causal contexts to and from client tokens, which are opaque, signed, and bound to one bucket and key. A
 * forged context, or one from another key, would discard versions that no client has seen.
 */
export class ContextTokens {
  readonly #seal: Seal;

  constructor(
    secrets: SealOptions["secrets"],
    signer?: SealOptions["signer"],
    identity?: SealOptions["identity"],
  ) {
    this.#seal = new Seal({
      purpose: "quorate causal context 1",
      code: "context-invalid",
      madeFor: "for another key, or not by this cluster",
      advice: "read the key again, and write with that context",
      secrets,
      signer,
      identity,
    });
  }

  tokenOf(key: RecordKey, context: CausalContext): string {
    const bytes = encodeContext(context);
    return this.#seal.seal(bytes, signedBytes(key, bytes));
  }

  /** @throws KvError `context-invalid` */
  parse(key: RecordKey, token: string): CausalContext {
    if (token === EMPTY_CONTEXT) return NOTHING_SEEN;
    if (token.length > PARSED_LENGTH_MAX) throw this.#seal.refusal("it exceeds 16 KiB");
    const body = this.#seal.open(token, (bytes) => signedBytes(key, bytes));
    try {
      return decodeContext(body);
    } catch (error) {
      if (error instanceof DecodeError) throw this.#seal.refusal("its list of actors is invalid");
      throw error;
    }
  }
}

/** The signed bytes. The key is length-prefixed to make the encoding unambiguous. */
function signedBytes(key: RecordKey, context: Uint8Array): readonly Uint8Array[] {
  return [Uint8Array.of(key.length >> 8, key.length), key, context];
}
