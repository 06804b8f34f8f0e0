import { DecodeError } from "../encoding/codec.ts";
import { bodyBytesMax, Seal, type SealOptions } from "../access/seal.ts";
import type { RecordKey } from "../record-key.ts";
import {
  CONTEXT_ENTRY_BYTES,
  decodeContext,
  encodeContext,
  type CausalContext,
} from "./causal-context.ts";

/** Maximum token length in characters, chosen to fit proxies' header limits together with all other headers. */
const TOKEN_LENGTH_MAX = 4 * 1024;
/**
 * Merged replicas can have more actors than any one of them would admit. Longer tokens are therefore parsed, so that
 * the write fails with the accurate error and not as if the token were forged.
 */
const PARSED_LENGTH_MAX = 4 * TOKEN_LENGTH_MAX;

/** Actors that a context may name before its token would exceed 4 KiB. */
export const CONTEXT_ACTORS_MAX = Math.floor(bodyBytesMax(TOKEN_LENGTH_MAX) / CONTEXT_ENTRY_BYTES);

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
      secrets,
      signer,
      identity,
    });
  }

  tokenOf(key: RecordKey, context: CausalContext): string {
    const bytes = encodeContext(context);
    return this.#seal.seal(bytes, about(key, bytes));
  }

  /** @throws KvError `context-invalid` */
  parse(key: RecordKey, token: string): CausalContext {
    if (token.length > PARSED_LENGTH_MAX) throw this.#seal.refusal("it exceeds 16 KiB");
    const body = this.#seal.open(token, (bytes) => about(key, bytes));
    try {
      return decodeContext(body);
    } catch (error) {
      if (error instanceof DecodeError) throw this.#seal.refusal("its list of actors is invalid");
      throw error;
    }
  }
}

/** The signed bytes. The key is length-prefixed to make the encoding unambiguous. */
function about(key: RecordKey, context: Uint8Array): readonly Uint8Array[] {
  return [Uint8Array.of(key.length >> 8, key.length), key, context];
}
