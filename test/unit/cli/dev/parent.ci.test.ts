// The IPC channel between a node and the `kv dev` process that started it.
import { EventEmitter } from "node:events";
import { expect, onTestFinished, test, vi } from "vitest";
import { waitUntilServing } from "../../../../src/cli/dev/dev-control.ts";
import type { NodeProcess } from "../../../../src/cli/dev/node-process.ts";
import type { DevRequest } from "../../../../src/cli/dev/messages.ts";
import { DevParent } from "../../../../src/cli/dev/parent.ts";
import type { DevNodeView } from "../../../../src/ports/dev-nodes.ts";

const NODES: readonly DevNodeView[] = [
  { node: "n1", url: "http://127.0.0.1:7080", state: "running" },
];

class FakeChannel extends EventEmitter {
  readonly sent: unknown[] = [];

  send(message: unknown): boolean {
    this.sent.push(message);
    return true;
  }
}

test.each([
  ["before", ["nodes", "serving"]],
  ["after", ["serving", "nodes"]],
])(
  "a node reports 'serving' to kv dev once it has both started and received the node list (list arrives %s startup)",
  (_when, order) => {
    const channel = new FakeChannel();
    const parent = new DevParent(channel as unknown as NodeJS.Process);
    for (const step of order) {
      expect(channel.sent).toEqual([]);
      if (step === "serving") parent.serving();
      else channel.emit("message", { kind: "nodes", nodes: NODES });
    }
    // A repeated list must not cause a second report.
    channel.emit("message", { kind: "nodes", nodes: NODES });
    expect(channel.sent).toEqual([{ kind: "serving" }]);
    expect(parent.all).toEqual(NODES);
  },
);

test("a request has expired for kv dev by the time that the node reports its timeout", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const channel = new FakeChannel();
  const parent = new DevParent(channel as unknown as NodeJS.Process);

  const failure = parent.act("n1", "kill").catch((error: unknown) => error);
  await vi.runAllTimersAsync();

  expect(await failure).toMatchObject({ code: "dev-failed", outcome: "unknown" });
  const [request] = channel.sent as DevRequest[];
  // A real timer can fire a millisecond early.
  expect(request?.expiresAt).toBeLessThan(Date.now() - 1);
});

test("a start fails if the node does not serve in time", async () => {
  const never = new Promise<never>(() => {});
  const startOf = (serving: Promise<void>) => {
    const node = { about: { id: "n3", logFile: "n3.log" }, ended: never, serving };
    return waitUntilServing(node as unknown as NodeProcess, 1);
  };
  await startOf(Promise.resolve());
  await expect(startOf(never)).rejects.toThrow("n3 is still starting after 0.001 s: see n3.log");
});
