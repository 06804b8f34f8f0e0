import * as fc from "fast-check";
import { expect, test } from "vitest";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { ByteReader } from "../../../../src/core/encoding/codec.ts";
import { parseBucketName, parseKey } from "../../../../src/core/ids.ts";
import {
  decodeSequencerResponse,
  encodeSequencerResponse,
} from "../../../../src/core/messages/response.ts";
import {
  decodeSequencerRequest,
  encodeSequencerRequest,
  type SequencerRequest,
} from "../../../../src/core/messages/sequencer.ts";
import { readStep, writeStep } from "../../../../src/core/messages/step-codec.ts";
import {
  actionOfStep,
  NO_WRITE,
  REJECTION_REASONS,
  type Step,
  type StepResult,
} from "../../../../src/core/messages/transaction-step.ts";
import { recordKey } from "../../../../src/core/record-key.ts";
import { keyTextOf, type Intent } from "../../../../src/core/version/strong/intent.ts";
import { recordKeys, timestamp } from "../support/arbitraries.ts";
import { forAll } from "../support/for-all.ts";
import { encoded, truncationsOf, tryDecode, u32 } from "./support.ts";

const KEY = recordKey(parseBucketName("b"), parseKey(utf8("k")));

function optional<T>(value: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> {
  return fc.option(value, { nil: undefined, freq: 2 });
}

const id = fc.constantFrom("a/", "~00000abcdef.name/0123456789abcdef");
const flag = fc.boolean();
const keyText = recordKeys.map(keyTextOf);
const secondaries = fc.array(keyText, { maxLength: 3 });
const steps: fc.Arbitrary<Step> = fc.oneof(
  fc.record({
    kind: fc.constant("lock" as const),
    id,
    primary: optional(keyText),
    condition: fc.constantFrom(undefined, { ifMatch: ['"é-1"'] }, { ifNoneMatch: ["*"] }),
    writes: flag,
    reportsGrowth: flag,
    isAnchor: flag,
    isTicket: flag,
    wounds: flag,
    contentHash: u32,
    configVersion: u32,
    patienceMs: fc.nat(3_000),
    waitsSinceMs: optional(fc.nat(2 ** 42)),
  }),
  fc.record({
    kind: fc.constant("commit" as const),
    id,
    timestamp,
    secondaries,
    redeems: optional(fc.record({ contentHash: u32, isAnchor: flag })),
  }),
  fc.record({ kind: fc.constant("release" as const), id, committedAt: optional(timestamp) }),
  fc.record({ kind: fc.constant("forget" as const), id }),
  fc.record({ kind: fc.constant("query" as const), id: optional(id), onlyPrepares: flag }),
  fc.record({ kind: fc.constant("reject" as const), contentHash: optional(u32) }),
);
const common = { id, timestamp, overdueAtMs: fc.nat(2 ** 42), configVersion: u32 };
const intents: fc.Arbitrary<Intent> = fc.oneof(
  fc.record({
    ...common,
    kind: fc.constant("pending" as const),
    primary: optional(keyText),
    writes: flag,
  }),
  fc.record({ ...common, kind: fc.constant("ticket" as const) }),
  fc.record({ ...common, kind: fc.constant("committed" as const), secondaries }),
);
const results: fc.Arbitrary<StepResult> = fc.record({
  intent: optional(intents),
  isApplied: flag,
  isOnlyChecked: flag,
  growthBytes: fc.constantFrom(undefined, 0, -7, 7),
  rejection: optional(
    fc.record({ reason: fc.constantFrom(...REJECTION_REASONS), value: optional(fc.integer()) }),
  ),
  earlier: fc.oneof(
    fc.constantFrom(undefined, "absent" as const, "in-doubt" as const, "forgotten" as const),
    fc.record({ timestamp, contentHash: u32 }),
  ),
});

function requestOf(step: Step): SequencerRequest {
  return { action: actionOfStep(step), key: KEY, write: NO_WRITE, w: 0, step };
}

function requestBytes(request: SequencerRequest): Uint8Array {
  return encoded((writer) => encodeSequencerRequest(writer, request));
}

function resultBytes(result: StepResult): Uint8Array {
  return encoded((writer) =>
    encodeSequencerResponse(writer, { kind: "ok", value: { kind: "step", result } }),
  );
}

test("every step and every result round-trips", async () => {
  await forAll(
    [steps, results],
    (step, result) => {
      const request = requestOf(step);
      expect(decodeSequencerRequest(requestBytes(request), KEY)).toEqual(request);
      const response = decodeSequencerResponse(new ByteReader(resultBytes(result)), KEY);
      expect(response).toEqual({ kind: "ok", value: { kind: "step", result } });
    },
    300,
  );
});

test("a truncated step is rejected", async () => {
  await forAll([steps], (step) => {
    const truncations = truncationsOf(encoded((writer) => writeStep(writer, step)));
    expect(truncations.filter((bytes) => tryDecode(() => readStep(new ByteReader(bytes))))).toEqual(
      [],
    );
  });
});
