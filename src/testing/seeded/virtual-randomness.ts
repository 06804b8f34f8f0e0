import { Buffer } from "node:buffer";
import nodeCrypto from "node:crypto";
import { replacements, type Replacement } from "./replacement.ts";
import type { Run } from "./run.ts";

type Callback = (error: null, result: unknown) => void;
type Bytes = ArrayBufferView | ArrayBuffer;
type Original = (...given: unknown[]) => unknown;

/** Where the originals take arguments, they are called first, for their checks. */
export function virtualRandomness(): Replacement[] {
  const randomUUID = (run: Run): string => uuidOf(bytesOf(run, 16), 4);
  return [
    ...replacements(Math, { random: (run) => run.rng("Math.random").fraction() }),
    // Under jsdom these are two objects. `getRandomValues` of node:crypto calls the second.
    ...[...new Set([crypto, nodeCrypto.webcrypto])].flatMap((owner) =>
      replacements(owner, { randomUUID, getRandomValues: fill }),
    ),
    ...replacements(nodeCrypto, {
      randomUUID,
      randomUUIDv7(run) {
        const bytes = bytesOf(run, 16);
        bytes.writeUIntBE(run.wallMs(), 0, 6);
        return uuidOf(bytes, 7);
      },
      randomFillSync: fill,
      randomFill: withCallback((_, given) => nodeCrypto.randomFillSync(...(given as [Buffer]))),
      randomBytes: withCallback((run, given, original) =>
        bytesOf(run, (original(...given) as Buffer).length),
      ),
      randomInt: withCallback((run, given, original) => {
        original(...given);
        const [min, max] = (given[1] === undefined ? [0, given[0]] : given) as [number, number];
        return min + run.rng("crypto").below(max - min);
      }),
    }),
  ];
}

function bytesOf(run: Run, count: number): Buffer {
  return Buffer.from(run.rng("crypto").bytes(count));
}

function fill(run: Run, given: [Bytes, number?, number?], original: Original): Bytes {
  original(...given);
  const [target, offset = 0, size] = given;
  const bytes = ArrayBuffer.isView(target)
    ? Buffer.from(target.buffer, target.byteOffset, target.byteLength)
    : Buffer.from(target);
  const unit = (target as Partial<Uint8Array>).BYTES_PER_ELEMENT ?? 1;
  bytesOf(run, size === undefined ? bytes.length - offset * unit : size * unit).copy(
    bytes,
    offset * unit,
  );
  return target;
}

function uuidOf(bytes: Buffer, version: number): string {
  bytes.writeUInt8((bytes.readUInt8(6) & 0x0f) | (version << 4), 6);
  bytes.writeUInt8((bytes.readUInt8(8) & 0x3f) | 0x80, 8);
  return bytes.toString("hex").replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

/** For a function that passes its result to its last argument, if that is a callback. */
function withCallback(
  draw: (run: Run, given: unknown[], original: Original) => unknown,
): Replacement["call"] {
  return (run, given: unknown[], original) => {
    const last = given.at(-1);
    if (typeof last !== "function") return draw(run, given, original);
    setImmediate(last as Callback, null, draw(run, given.slice(0, -1), original));
    return undefined;
  };
}
