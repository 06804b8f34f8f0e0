import { describe, expect, test } from "vitest";
import { escapeKeepingColors } from "../../../../src/cli/output/terminal-text.ts";
import { statusOf } from "../../../support/processes/cluster-status.ts";
import { FakeNode, found, problem, type Behaviour } from "../../../support/fakes/fake-node.ts";
import { withReadiness } from "../../../support/fakes/fake-rows.ts";
import { kv } from "../../../support/processes/shell.ts";

/** Clears the screen (C0 and C1 forms), sets the window title and reverses the text direction. */
const CONTROL_SEQUENCES = "\u001b[2J\u009b2J\u001b]0;title\u0007\u202eevil";
const ESCAPED = String.raw`\u001b[2J\u009b2J\u001b]0;title\u0007\u202eevil`;
const hasControlSequence = (text: string): boolean =>
  ["\u001b[2J", "\u001b]", "\u0007", "\u009b", "\u202e"].some((part) => text.includes(part));

const keys = JSON.stringify({ keys: [{ key: `x${CONTROL_SEQUENCES}` }] });
const statusWithControlSequences: Behaviour = ({ path }) => ({
  status: 200,
  body:
    path === "/readyz"
      ? ""
      : JSON.stringify(statusOf("n1", { node: CONTROL_SEQUENCES, state: CONTROL_SEQUENCES })),
});

describe("kv escapes control characters for a terminal, but not for a pipe:", () => {
  test.for([
    ["a value", ["get", "k"], () => found(CONTROL_SEQUENCES)],
    ["a value as JSON", ["get", "k", "-o", "json"], () => found(CONTROL_SEQUENCES)],
    [
      "an exported row",
      ["export", "-", "--keys", "-"],
      withReadiness(() => found(CONTROL_SEQUENCES)),
    ],
    ["keys as JSON", ["ls", "-o", "jsonl"], () => found(keys)],
    [
      "an error text",
      ["get", "k"],
      () => problem("value-too-large", { detail: CONTROL_SEQUENCES }),
    ],
    ["a node's name and state", ["status"], statusWithControlSequences],
    ["an invalid flag value", ["get", "k", "-o", CONTROL_SEQUENCES], () => found("")],
  ] as const)("when they occur in %s", async ([, argv, behave]) => {
    await using node = await FakeNode.open(behave);
    const options = { env: { KV_ENDPOINTS: node.url }, stdin: '{"key":"k"}' };
    const exact = await kv(argv, options);
    expect(hasControlSequence(exact.stdout.toString() + exact.stderr)).toBe(true);
    const shown = await kv(argv, { ...options, terminal: true });
    const text = shown.stdout.toString() + shown.stderr;
    expect(hasControlSequence(text)).toBe(false);
    expect(text).toContain(ESCAPED);
  });
});

describe("escaping of kv's output:", () => {
  test("keeps Unicode text, tabs, newlines and colours, but escapes a lone carriage return", () => {
    const text = "ü עברית 🙂\tx\r\ny\n\u001b[31mred\u001b[39m";
    expect(escapeKeepingColors(text)).toBe(text);
    expect(escapeKeepingColors("paid\rfree")).toBe(String.raw`paid\u000dfree`);
  });

  test("a server's error text cannot inject a line that looks like kv's own output", async () => {
    await using node = await FakeNode.open(() =>
      problem("value-too-large", { detail: "a\nkv: b" }),
    );
    const { stderr } = await kv(["put", "k", "v", "-q"], { env: { KV_ENDPOINTS: node.url } });
    expect(stderr).toBe("kv: The value is too large: a kv: b [value-too-large]\n");
  });
});
