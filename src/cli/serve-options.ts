import { Option, type Command } from "commander";
import { addressText } from "../core/address.ts";
import { byteSizeText } from "../core/config/byte-size.ts";
import {
  OPTIONS,
  OPTION_NAMES,
  flagOf,
  variableOf,
  type Config,
  type OptionName,
} from "../core/config/config.ts";
import { OPTION_DOCS } from "../core/config/option-docs.ts";
import { KvError } from "../core/errors.ts";
import { parseFileJson, withoutExcerpt } from "../core/encoding/file-json.ts";
import { parseConfig, type OptionTexts } from "../core/config/parse-config.ts";

export function addOptionTable(command: Command): void {
  for (const name of OPTION_NAMES) {
    const { placeholder, internal = false } = OPTIONS[name];
    const origin = [defaultText(name), variableOf(name)].filter((part) => part !== "").join("; ");
    const option = new Option(
      `${flagOf(name)} <${placeholder}>`,
      `${OPTION_DOCS[name]} (${origin})`,
    );
    command.addOption(option.hideHelp(internal));
  }
}

function defaultText(name: OptionName): string {
  const value = OPTIONS[name].default;
  if (value === undefined) return "";
  if (OPTIONS[name].placeholder === "SIZE") return `default ${byteSizeText(Number(value))}`;
  if (typeof value !== "object") return `default ${value}`;
  return "host" in value ? `default ${addressText(value)}` : "";
}

/**
 * Only variables of the option table count. Others with the same prefix are common: a Kubernetes
 * service named `kv`, for example, gives every pod `KV_PORT`.
 */
export function parseServeOptions({
  flags,
  env,
  file,
}: {
  flags: ReadonlyMap<string, unknown>;
  env: Readonly<Record<string, string | undefined>>;
  file: OptionTexts;
}): Config {
  const variables = OPTION_NAMES.flatMap((name): [string, string][] => {
    const text = env[variableOf(name)];
    return text === undefined ? [] : [[name, text]];
  });
  const entries = OPTION_NAMES.flatMap((name): [string, string][] => {
    const text = flags.get(name);
    return typeof text === "string" ? [[name, text]] : [];
  });
  return parseConfig({ flags: new Map(entries), variables: new Map(variables), file });
}

/** A JSON object whose keys are option names and whose values are texts, numbers, true or false. */
export function parseConfigFile(text: string, file: string): OptionTexts {
  let content: unknown;
  try {
    content = parseFileJson(text);
  } catch (error) {
    throw new KvError("option-invalid", `${file} is not JSON: ${withoutExcerpt(error)}`);
  }
  if (typeof content !== "object" || content === null || Array.isArray(content)) {
    throw new KvError("option-invalid", `${file} is not a single JSON object`);
  }
  return new Map(
    Object.entries(content).map(([name, value]: [string, unknown]) => {
      if (["string", "number", "boolean"].includes(typeof value)) return [name, String(value)];
      throw new KvError(
        "option-invalid",
        `'${name}' in ${file} must be text, a number, true or false`,
      );
    }),
  );
}
