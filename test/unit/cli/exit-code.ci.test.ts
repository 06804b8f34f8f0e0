// Exit codes: 1 internal error, 2 usage error, 3 not found, 4 conflict, 5 unavailable, 6 outcome unknown, 7 forbidden,
// 8 unreachable, 9 check failed, 10 lease lost.
import { expect, test } from "vitest";
import {
  CliError,
  EXIT,
  Interrupted,
  exitCodeOf,
  exitCodeOfAll,
} from "../../../src/cli/exit-code.ts";
import { ERRORS, KvError, type ErrorCode } from "../../../src/core/errors.ts";
import { kv } from "../../support/processes/shell.ts";

const EXPECTED: Readonly<Record<ErrorCode, number>> = {
  "request-invalid": 2,
  "digest-unmet": 2,
  "operation-skipped": 2,
  "bucket-property-invalid": 2,
  "bucket-exists": 4,
  "bucket-removed": 4,
  "bucket-read-only": 4,
  "bucket-not-ready": 4,
  "mirror-not-found": 3,
  "mirror-refused": 4,
  "mirror-peer-failed": 5,
  "too-many-buckets": 4,
  "members-missing": 5,
  "members-refused": 4,
  "users-refused": 4,
  "users-changed": 4,
  "data-at-stake": 4,
  "dev-failed": 4,
  "profile-in-progress": 4,
  "upgrade-incomplete": 4,
  "member-not-found": 3,
  "change-unknown": 6,
  "bucket-name-invalid": 2,
  "key-invalid": 2,
  "parameter-invalid": 2,
  "header-invalid": 2,
  "route-not-found": 3,
  "bucket-not-found": 3,
  "key-not-found": 3,
  "method-not-allowed": 2,
  "request-timeout": 6,
  "bucket-mode-unfit": 4,
  "conditional-needs-strong-bucket": 4,
  "condition-unmet": 4,
  contention: 1,
  "lock-held": 4,
  "lease-lost": 10,
  "copy-stale": 1,
  "copy-too-large": 1,
  "value-too-large": 2,
  "batch-too-large": 2,
  "uri-too-long": 2,
  overloaded: 5,
  "rate-limited": 5,
  "context-invalid": 2,
  "cursor-invalid": 2,
  "changes-off": 4,
  "cursor-too-old": 4,
  "history-off": 4,
  "history-not-covered": 4,
  "session-invalid": 2,
  "context-required": 4,
  "context-too-large": 4,
  "too-many-siblings": 4,
  "counter-limit": 4,
  "counter-overflow": 4,
  "not-a-counter": 4,
  "increment-unknown": 6,
  "write-id-reused": 4,
  "headers-too-large": 2,
  internal: 1,
  "write-unavailable": 5,
  "read-unavailable": 5,
  "clock-unsafe": 5,
  "cut-off": 5,
  "read-unconfirmed": 5,
  "starting-or-draining": 5,
  "write-unknown": 6,
  "read-timeout": 6,
  "no-space": 5,
  "quota-exceeded": 5,
  "gateway-unavailable": 6,
  unauthenticated: 7,
  forbidden: 7,
  "gateway-timeout": 6,
  unreachable: 8,
  "certificate-untrusted": 8,
  "answer-invalid": 1,
  "option-invalid": 2,
  "secret-required": 2,
  "directory-in-use": 1,
  "directory-refused": 1,
  "directory-damaged": 1,
  "directory-unusable": 1,
  "disk-full": 1,
  "address-in-use": 1,
};

test.for(Object.keys(ERRORS) as ErrorCode[])(
  "the error %s maps to the expected exit code",
  (code) => {
    expect(exitCodeOf(new KvError(code, ""))).toBe(EXPECTED[code]);
  },
);

test("a rejected write exits as 'unknown', not 'unavailable', if it may have been applied", () => {
  expect(exitCodeOf(new KvError("overloaded", "", { outcome: "unknown" }))).toBe(EXIT.unknown);
  expect(exitCodeOf(new KvError("write-unavailable", "", { atDeadline: true }))).toBe(EXIT.unknown);
});

test("exitCodeOf maps an unexpected error to 'internal', SIGINT to 130 and a CliError to its own code", () => {
  expect(exitCodeOf(new Error("oops"))).toBe(EXIT.internal);
  expect(exitCodeOf(new Interrupted("SIGINT"))).toBe(130);
  expect(exitCodeOf(new CliError(EXIT.checkFailed, ""))).toBe(9);
});

test("after several failures, kv exits with their common exit code, or with 1 if the codes differ", () => {
  expect(exitCodeOfAll(new Set())).toBe(0);
  expect(exitCodeOfAll(new Set([5]))).toBe(5);
  expect(exitCodeOfAll(new Set([5, 2]))).toBe(1);
});

test("kv --help lists every exit code", async () => {
  const { stdout, exitCode } = await kv(["--help"]);
  expect(exitCode).toBe(0);
  for (const code of Object.values(EXIT)) {
    expect(stdout.toString()).toMatch(new RegExp(`^ +${code}  \\w`, "m"));
  }
});

test("a wrong option exits with 2, also under the systemd unit", async () => {
  for (const env of [{}, { QUORATE_EX_TEMPFAIL: "1" }])
    expect((await kv(["serve", "--mistyped"], { env })).exitCode).toBe(2);
});
