import { CliError, EXIT } from "../../exit-code.ts";
import type { Fields } from "../row.ts";
import type { Reading } from "./reading.ts";

/** `consul kv export` writes the names in lower case. The HTTP API capitalises them, and adds the last four. */
const REQUIRED = ["key", "flags", "value"];
const KNOWN = [
  ...REQUIRED,
  "namespace",
  "partition",
  "session",
  "lockindex",
  "createindex",
  "modifyindex",
];
/** A string, which the end of the text may cut short, with the colon that makes it a name; or a closing brace. */
const TOKEN = /"((?:[^"\\]|\\.)*)"?(\s*:)?|\}/g;

/** Whether the first JSON object is a key of Consul. @returns undefined if more text is needed */
export function beginsWithConsulKey(head: string, isAll: boolean): boolean | undefined {
  const names: string[] = [];
  const isConsul = (): boolean => REQUIRED.every((name) => names.includes(name));
  for (const [token, text = "", colon] of head.matchAll(TOKEN)) {
    if (token === "}") return isConsul();
    if (colon === undefined) continue;
    if (!KNOWN.includes(text.toLowerCase())) return false;
    names.push(text.toLowerCase());
  }
  return isAll ? isConsul() : undefined;
}

/** Converts the output of `consul kv export` or `GET /v1/kv/?recurse`, whose values are in base64. */
export function consulReading(reading: Reading): Reading {
  let firstScope: string | undefined;
  const pick = (raw: Fields): Fields => {
    const fields = new Map([...raw].map(([name, value]) => [name.toLowerCase(), value]));
    const scope = JSON.stringify([fields.get("partition"), fields.get("namespace")]);
    firstScope ??= scope;
    if (scope !== firstScope) {
      throw new CliError(
        EXIT.usage,
        "its namespace or partition differs from the first row's: import each into its own bucket",
      );
    }
    const flags = fields.get("flags") ?? 0;
    if (typeof flags !== "number") {
      throw new CliError(
        EXIT.usage,
        "its flags are not a number, as in Consul: --value-column value imports the value as it is",
      );
    }
    if (flags !== 0) reading.onNote("some keys have flags in Consul, which are not imported");
    if (fields.has("session"))
      reading.onNote("some keys are locked by a session in Consul, and never expire here");
    const value = fields.get("value");
    const others = [...raw].filter(([name]) => !KNOWN.includes(name.toLowerCase()));
    return new Map([
      ["key", fields.get("key")],
      ["value64", value === null ? "" : value],
      ...others,
    ]);
  };
  return { ...reading, pick };
}
