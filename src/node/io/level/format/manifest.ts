// The manifest is a log of changes to the set of tables: `db/version_edit.cc` in google/leveldb.
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { latin1Text } from "../../../../core/encoding/bytes.ts";
import { ByteReader, DecodeError } from "../../../../core/encoding/codec.ts";
import { readLog } from "./log-file.ts";
import { KEY_SUFFIX_BYTES } from "./table-file.ts";

/** A record is a sequence of fields, each a varint tag and then its value. LevelDB no longer uses tag 8. */
const TAGS = {
  comparator: 1,
  logNumber: 2,
  nextFileNumber: 3,
  lastSequence: 4,
  compactPointer: 5,
  deletedFile: 6,
  newFile: 7,
  previousLogNumber: 9,
} as const;

/** A table's level, and its first and last key as Latin-1 text: one character for each byte. */
export interface TablePlace {
  readonly level: number;
  readonly first: string;
  readonly last: string;
}

export interface Manifest {
  readonly path: string;
  /** The oldest log whose entries are not in tables yet; 0 while the database is being created. */
  readonly logNumber: number;
  /** The sequence number of the newest entry, in a table or a log, when the last record was written. */
  readonly lastSequence: number;
  /** The sizes of the live tables, by number. */
  readonly tables: ReadonlyMap<number, number>;
  readonly places: ReadonlyMap<number, TablePlace>;
  /** Where the intact records end, if anything follows them. The other fields describe only those records. */
  readonly tornAt: number | undefined;
}

/**
 * @param file defaults to the one that `CURRENT` names
 * @throws DecodeError, or an error of the file system
 */
export async function readManifest(database: string, file?: string): Promise<Manifest> {
  const name =
    file ?? /^(MANIFEST-\d+)\n$/.exec(await readFile(join(database, "CURRENT"), "latin1"))?.[1];
  if (name === undefined) throw new DecodeError("CURRENT names no manifest");
  const path = join(database, name);
  const tables = new Map<number, number>();
  const places = new Map<number, TablePlace>();
  let logNumber: number | undefined;
  let lastSequence = 0;
  let intactBytes = 0;
  const size = await readLog(path, ({ payload, end, isAfterGap }) => {
    // Each edit builds on the earlier ones, so those after a damaged part cannot be applied.
    if (isAfterGap) return;
    const edit = parseEdit(payload);
    // A table that moves to another level is both deleted and added.
    for (const number of edit.deleted) {
      tables.delete(number);
      places.delete(number);
    }
    for (const [number, bytes, place] of edit.added) {
      tables.set(number, bytes);
      places.set(number, place);
    }
    logNumber = edit.logNumber ?? logNumber;
    lastSequence = edit.lastSequence ?? lastSequence;
    intactBytes = end;
  });
  if (logNumber === undefined) throw new DecodeError("its first records are not intact");
  const tornAt = intactBytes < size ? intactBytes : undefined;
  return { path, logNumber, lastSequence, tables, places, tornAt };
}

interface Edit {
  logNumber?: number;
  lastSequence?: number;
  readonly deleted: number[];
  readonly added: (readonly [number: number, bytes: number, place: TablePlace])[];
}

/** Rounds a value above 2^53, which `reader.varint` would reject. */
function wideVarint(reader: ByteReader): number {
  for (let value = 0, scale = 1; ; scale *= 0x80) {
    const byte = reader.u8();
    value += (byte & 0x7f) * scale;
    if (byte < 0x80) return value;
  }
}

function parseEdit(payload: Uint8Array): Edit {
  const reader = new ByteReader(payload);
  const skipText = (): void => reader.skip(reader.varint());
  // A level is a varint below 7, and so one byte.
  const skipLevel = (): void => reader.skip(1);
  // LevelDB appends a type and a sequence number to each key. They are cut off.
  const key = (): string => latin1Text(reader.bytes(reader.varint())).slice(0, -KEY_SUFFIX_BYTES);
  const edit: Edit = { deleted: [], added: [] };
  while (!reader.ended) {
    switch (reader.varint()) {
      case TAGS.comparator:
        skipText();
        break;
      case TAGS.logNumber:
        edit.logNumber = reader.varint();
        break;
      case TAGS.lastSequence:
        edit.lastSequence = wideVarint(reader);
        break;
      case TAGS.nextFileNumber:
      case TAGS.previousLogNumber:
        wideVarint(reader);
        break;
      case TAGS.compactPointer:
        skipLevel();
        skipText();
        break;
      case TAGS.deletedFile:
        skipLevel();
        edit.deleted.push(reader.varint());
        break;
      case TAGS.newFile: {
        const level = reader.varint();
        // The file's number, its size, and its smallest and largest key.
        edit.added.push([reader.varint(), reader.varint(), { level, first: key(), last: key() }]);
        break;
      }
      default:
        throw new DecodeError("a record has an unknown tag");
    }
  }
  return edit;
}
