import { randomInt } from "node:crypto";
import process from "node:process";
import { inspect, types } from "node:util";
import { checkNoMore, simulationOptionsOf } from "./arguments.ts";
import type { SimulatedCluster, SimulationOptions } from "./cluster-api.ts";
import { ClusterHandle } from "./cluster-handle.ts";
import { scheduleChecks } from "./schedule-checks.ts";

const SEED_VARIABLE = "QUORATE_SEED";
const RANDOM_SEEDS = 2 ** 31;
const REPLAY_NOTE = /\n\nThe simulation failed with the seed .*/;

type Body<T> = (cluster: SimulatedCluster) => Promise<T> | T;

/**
 * Runs `body` against a new cluster on virtual time. Within `body`, timers, clocks, random numbers and the connections
 * of each new `KvClient` follow the seed, so the same seed gives the same run.
 *
 * @returns what `body` returns
 * @throws what `body` throws, with the seed added to its message; an error if it does real I/O or never ends
 */
export function simulate<T>(options: SimulationOptions, body: Body<T>): Promise<T>;
export function simulate<T>(body: Body<T>): Promise<T>;
export async function simulate<T>(...given: unknown[]): Promise<T> {
  const [options, body, ...surplus] = typeof given[0] === "function" ? [{}, ...given] : given;
  if (typeof body !== "function")
    throw new TypeError(
      "simulate takes a function, as in simulate({ seed: 1 }, async (cluster) => {})",
    );
  checkNoMore("simulate", surplus, "the options come first");
  const checked = simulationOptionsOf(options as SimulationOptions);
  const seed = checked.seed ?? defaultSeed();
  const [{ runSeeded }, client] = await Promise.all([
    import("./nodes.ts"),
    import("../client/client.ts"),
  ]);
  let cluster: SimulatedCluster | undefined;
  const checks = () => cluster && scheduleChecks.get(cluster);
  try {
    const result = await runSeeded({ ...checked, seed }, async (send) => {
      cluster = Object.assign(await new ClusterHandle(send, client).open(), { seed });
      return await (body as Body<T>)(cluster);
    });
    for (const check of checks() ?? []) check();
    return result;
  } catch (error) {
    const shown = JSON.stringify(seed);
    const replay =
      checked.seed === undefined
        ? `run the test with ${SEED_VARIABLE}=${shown}`
        : `pass { seed: ${shown} } to simulate`;
    const steps = checks() === undefined ? "" : ", and pass the same steps to runSchedule";
    throw withNote(
      error,
      `\n\nThe simulation failed with the seed ${shown}. To replay it, ${replay}${steps}.`,
    );
  }
}

function defaultSeed(): number | string {
  const text = process.env[SEED_VARIABLE] ?? "";
  if (text === "") return randomInt(RANDOM_SEEDS);
  return String(Number(text)) === text && Number.isFinite(Number(text)) ? Number(text) : text;
}

/** Keeps the error itself where possible, because a test may match its class, and a runner shows its diff. */
function withNote(thrown: unknown, note: string): Error {
  const isError = thrown instanceof Error || types.isNativeError(thrown);
  if (!isError || !Object.isExtensible(thrown))
    return new Error(`${isError ? thrown.message : inspect(thrown)}${note}`, { cause: thrown });
  const { message, stack = "" } = thrown;
  const noted = message.replace(REPLAY_NOTE, "").trimEnd() + note;
  const set = (name: string, value: string): boolean =>
    Reflect.defineProperty(thrown, name, { value, writable: true, configurable: true });
  set("message", noted);
  // Some runners print only the stack, which begins with a copy of the message.
  set(
    "stack",
    message !== "" && stack.includes(message) ? stack.replace(message, () => noted) : stack + note,
  );
  // Jest replaces a message that node:assert has generated.
  if ("generatedMessage" in thrown) thrown.generatedMessage = false;
  return thrown;
}
