import { ByteReader, ByteWriter, DecodeError } from "../encoding/codec.ts";
import type { HlcTimestamp } from "../hlc.ts";
import { Seal, type SealOptions } from "../access/seal.ts";
import { FRESH_SESSION, SEEN_MAX, Session, type Fingerprint, type Seen } from "./session.ts";

/** Sent in place of a token to begin a session. */
export const NEW_SESSION = "new";

const FINGERPRINT_BYTES = 8;
const SEEN_BYTES = FINGERPRINT_BYTES + 8 + 4 + 2;

/**
 * Converts sessions to and from client tokens: opaque, and signed because they raise the next write's timestamp.
 *
 *     clock, 8 | lacking, 2 | of each key seen: fingerprint, 8 | timestamp, 8 | writer, 4 | lacking, 2
 *
 * At most 1,024 characters.
 */
export class SessionTokens {
  readonly #seal: Seal;

  constructor(
    secrets: SealOptions["secrets"],
    signer?: SealOptions["signer"],
    identity?: SealOptions["identity"],
  ) {
    this.#seal = new Seal({
      purpose: "quorate session 1",
      code: "session-invalid",
      madeFor: "by another cluster",
      secrets,
      signer,
      identity,
    });
  }

  tokenOf({ state }: Session): string {
    const writer = new ByteWriter(10 + state.seen.length * SEEN_BYTES);
    writer.u64(state.clock);
    writer.u16(state.lacking);
    for (const seen of state.seen) {
      writer.hex(seen.key);
      writer.u64(seen.timestamp);
      writer.u32(seen.writer);
      writer.u16(seen.lacking);
    }
    const body = writer.written();
    return this.#seal.seal(body, [body]);
  }

  /** @throws KvError `session-invalid` */
  parse(token: string): Session {
    if (token === NEW_SESSION) return FRESH_SESSION;
    const body = this.#seal.open(token, (bytes) => [bytes]);
    try {
      return decode(body);
    } catch (error) {
      if (error instanceof DecodeError) throw this.#seal.refusal("it contains no session");
      throw error;
    }
  }
}

/** @throws DecodeError */
function decode(body: Uint8Array): Session {
  const reader = new ByteReader(body);
  const clock = reader.u64() as HlcTimestamp;
  const lacking = reader.u16();
  const seen: Seen[] = [];
  while (!reader.ended) {
    const key = reader.hex(FINGERPRINT_BYTES) as Fingerprint;
    const timestamp = reader.u64() as HlcTimestamp;
    const writer = reader.u32();
    seen.push({ key, timestamp, writer, lacking: reader.u16() });
  }
  if (seen.length > SEEN_MAX) throw new DecodeError("more keys than a session remembers");
  return new Session({ clock, lacking, seen });
}
