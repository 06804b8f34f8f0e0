import type { ReplicaState } from "../../../src/test-bench/checker/history.ts";
import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import { hex, utf8 } from "../../../src/core/encoding/bytes.ts";
import { hasCode, KvError } from "../../../src/core/errors.ts";
import { NO_TIMESTAMP } from "../../../src/core/hlc.ts";
import { parseKey } from "../../../src/core/ids.ts";
import { recordKey, type RecordKey } from "../../../src/core/record-key.ts";
import { valueKey } from "../../../src/core/value-key.ts";
import { REPAIR } from "../../../src/core/version/strong/condition.ts";
import { decodeRecord } from "../../../src/core/version/record.ts";
import { encodeStrong, type StrongRecord } from "../../../src/core/version/strong/strong-record.ts";
import type { Operations, ReadRequest } from "../../../src/ports/operations.ts";
import { identityOf } from "../../../src/test-bench/workload/identity.ts";
import { fullRecordBytes } from "../../support/virtual/full-bytes.ts";
import { seenSibling } from "../clients/attempt.ts";
import { isStrong, keysOf } from "../scenario/scenario.ts";
import type { SupervisedMachine } from "../world/supervised-machine.ts";
import type { World } from "../world/world.ts";
import { untilConverged } from "./caught-up.ts";
import { retryIfOverloaded } from "./retry-if-overloaded.ts";
import { HEAL_MS_MAX } from "./heal.ts";
import { isKnown } from "../../support/checkers/known-write.ts";

/** The pause before each proposal that makes a register's replicas converge. */
const PROPOSAL_PAUSE_MS = 50;

/**
 * Reads each key at r=n through every node, so that all replicas are merged, and dumps them. In a strong bucket a
 * proposal that changes nothing takes the place of the read.
 */
export async function readEverywhere(world: World): Promise<readonly ReplicaState[]> {
  const { time, scenario, liveness } = world;
  const machines = world.now.members;
  const keys = keysOf(scenario);
  for (const key of keys) {
    for (const { id, operations } of machines) {
      if (operations === undefined) throw new Error("a healed machine takes requests");
      const request = {
        bucket: DEFAULT_BUCKET,
        key: parseKey(utf8(key)),
        r: "all",
        timeoutMs: undefined,
      } as const;
      liveness.examine();
      const bringTogether = async (it: ReadRequest): Promise<unknown> => {
        if (!isStrong(scenario)) return operations.read(it);
        // Once a replica has reported that it promised a higher ballot, the next proposal reaches
        // it too. The pause lets that response arrive.
        await world.pause(PROPOSAL_PAUSE_MS);
        return propose(operations, it);
      };
      await time.settled(
        retryIfOverloaded(world, () => bringTogether(request)).catch((error: unknown) => {
          if (!(error instanceof KvError)) throw error;
          liveness.violation(
            key,
            [],
            () => `A get at R=N through ${id} fails although no fault is active: ${error.message}.`,
          );
        }),
        { withinMs: HEAL_MS_MAX },
      );
    }
  }
  // A write-back ends before its slowest replica has responded, so wait for requests in flight.
  await time.advance(1_000);
  if (scenario.forgets === true) await untilConverged(world, keys);
  return machines.map((machine) => dump(machine, keys, world));
}

/** Proposes a write whose condition is never met, and which therefore changes nothing. */
async function propose(
  operations: Operations,
  { bucket, key, timeoutMs }: ReadRequest,
): Promise<unknown> {
  const nothing = { content: undefined, ttlSeconds: undefined, writeId: undefined } as const;
  const usual = { w: undefined, durability: undefined, attempt: 1 } as const;
  const request = { bucket, key, timeoutMs, ...nothing, ...usual, condition: REPAIR };
  return operations.write(request).catch((error: unknown) => {
    if (!hasCode(error, "condition-unmet")) throw error;
    return error;
  });
}

type RecordState = ReplicaState["records"] extends ReadonlyMap<string, infer R> ? R : never;

/** A replica that holds nothing where others hold something differs from them. */
const ABSENT: RecordState = { version: "", timestamp: 0, tombstone: false, digest: "absent" };

/** The records on the machine's disk for the keys that it replicates. */
function dump(machine: SupervisedMachine, keys: readonly string[], world: World): ReplicaState {
  const { members: machines } = world.now;
  const records = new Map<string, RecordState>();
  for (const key of keys) {
    const address = recordKey(DEFAULT_BUCKET, parseKey(utf8(key)));
    if (!world.replicasOf(address).includes(machine.id)) continue;
    const isKnown = machines.some((it) => holdsVersion(it, address));
    if (!isKnown && world.collectedVersions.of(address) === undefined) continue;
    records.set(key, recordState(machine, { key, address, world }));
  }
  return { node: machine.id, records };
}

/** A register that was read but never written holds ballots and no version. */
function holdsVersion({ disk }: SupervisedMachine, address: RecordKey): boolean {
  const bytes = fullRecordBytes(disk, address);
  const record = bytes && decodeRecord(address, bytes);
  return record !== undefined && !(record.kind === "record" && record.timestamp === NO_TIMESTAMP);
}

function recordState(
  machine: SupervisedMachine,
  { key, address, world }: { key: string; address: RecordKey; world: World },
): RecordState {
  const bytes = fullRecordBytes(machine.disk, address);
  if (machine.disk.get(valueKey(address)) !== undefined) {
    world.sometimes.note("a value was stored separately from its metadata");
  }
  const collected = world.collectedVersions.state(address, bytes);
  if (collected !== undefined) {
    if (!isStrong(world.scenario)) return collected;
    const { identity = "", timestamp = 0 } = world.etags.shown(
      key,
      world.collectedVersions.of(address),
    );
    return { ...collected, version: identity, timestamp };
  }
  if (bytes === undefined) return ABSENT;
  const record = decodeRecord(address, bytes);
  if (record.kind !== "record") throw new Error(`${machine.id} holds a damaged record`);
  if (record.mode === "siblings") {
    if ((record.prunedUpTo ?? 0) > 0)
      world.sometimes.note("a version vector was pruned up to a watermark");
    const siblings = record.versions.filter(isKnown).map(seenSibling);
    const version = siblings.map(({ dot }) => dot).join();
    return {
      version,
      timestamp: record.timestamp,
      tombstone: false,
      digest: hex(record.bytes),
      siblings,
    };
  }
  if (record.mode === "strong") return registerState(record, { key, address, world });
  const { version } = record;
  return {
    version: identityOf(version) ?? "",
    timestamp: version.timestamp,
    tombstone: version.content === undefined,
    digest: hex(record.bytes),
  };
}

/** The digest omits later promises, whose proposals never arrived. */
function registerState(
  { accepted, registerValue, version }: StrongRecord,
  { key, address, world }: { key: string; address: RecordKey; world: World },
): RecordState {
  const { bytes } = encodeStrong(address, {
    intents: [],
    promised: accepted,
    accepted,
    registerValue,
  });
  if (version === undefined) return { ...ABSENT, digest: hex(bytes) };
  const { identity = "", timestamp = 0, expired } = world.etags.shown(key, version);
  const tombstone = expired || version.content === undefined;
  return { version: identity, timestamp, tombstone, digest: hex(bytes) };
}
