import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { messageOf } from "../../core/errors.ts";
import type { Driver } from "../workload/driver.ts";
import { etcdDriver } from "./etcd.ts";
import { quorateDriver } from "./quorate.ts";
import { redisDriver } from "./redis.ts";

export const QUORATE = "quorate";

type QuorateSettings = Parameters<typeof quorateDriver>[0];

const BUILT_IN = new Map<string, (settings: QuorateSettings) => Driver>([
  [QUORATE, quorateDriver],
  ["etcd", () => etcdDriver],
  ["redis", () => redisDriver],
]);

/** @param name a built-in driver, or the path of a module @throws Error that says why it is no driver */
export async function loadDriver(name: string, settings: QuorateSettings): Promise<Driver> {
  const builtIn = BUILT_IN.get(name);
  if (builtIn !== undefined) return builtIn(settings);
  if (!existsSync(name)) {
    const names = [...BUILT_IN.keys()].join(", ");
    throw new Error(`the driver '${name}' is neither built in (${names}) nor a file`);
  }
  const module = (await import(pathToFileURL(resolve(name)).href).catch((cause: unknown) => {
    throw new Error(`the driver ${name} cannot be loaded: ${messageOf(cause)}`, { cause });
  })) as { readonly default?: Partial<Driver> | null };
  const driver = module.default;
  if (typeof driver?.name === "string" && typeof driver.open === "function") {
    return driver as Driver;
  }
  throw new Error(`the default export of ${name} must be an object with a name and a method open`);
}

/** @throws Error if the driver does not know one of the options */
export function checkDriverOptions(driver: Driver, names: Iterable<string>): void {
  const known = new Map(Object.entries(driver.options ?? {}));
  const unknown = [...names].filter((name) => !known.has(name));
  if (unknown.length === 0) return;
  const help = [...known].map(([name, doc]) => `\n  ${name}: ${doc}`).join("");
  throw new Error(
    `the driver ${driver.name} has no option ${unknown.join(", ")}; ${help === "" ? "it takes none" : `it takes:${help}`}`,
  );
}
