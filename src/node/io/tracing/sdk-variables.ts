import { readFileSync } from "node:fs";
import { validateHeaderName, validateHeaderValue } from "node:http";
import process from "node:process";
import { parseKeyPairsIntoRecord } from "@opentelemetry/core";
import { envDetector } from "@opentelemetry/resources";
import { KvError } from "../../../core/errors.ts";
import type { TracingSettings } from "./settings.ts";
import { otlpNames, type OtelVariables } from "./variables.ts";

/**
 * The SDK parses resource attributes and headers itself, and silently drops what it cannot use. This
 * reports those cases, and removes malformed headers from the environment.
 * Import this module only if tracing is on.
 *
 * @throws KvError `option-invalid` if every export would fail
 */
export function checkSdkVariables(variables: OtelVariables, { exporter }: TracingSettings): void {
  checkResourceAttributes(variables);
  if (exporter === "zipkin") return;
  for (const name of otlpNames("HEADERS")) checkHeaders(variables, name);
}

/** Reads the files that the `…_CERTIFICATE` and `…_KEY` variables name. One that is unusable counts as unset. */
export function readTlsFiles(
  variables: OtelVariables,
  { exporter }: TracingSettings,
): TracingSettings["tls"] {
  if (exporter === "zipkin") return undefined;
  const read = (suffix: string): string | undefined => {
    const [specific, general] = otlpNames(suffix);
    return readPemFile(variables, specific) ?? readPemFile(variables, general);
  };
  return { ca: read("CERTIFICATE"), cert: read("CLIENT_CERTIFICATE"), key: read("CLIENT_KEY") };
}

function checkResourceAttributes(variables: OtelVariables): void {
  const name = "OTEL_RESOURCE_ATTRIBUTES";
  const detected = envDetector.detect().attributes ?? {};
  const isDropped = entriesOf(variables, name).some((entry) => {
    // A dummy value makes the SDK's parser decode the key alone.
    const [key] = Object.keys(parseKeyPairsIntoRecord(`${entry.split("=")[0]}=_`));
    return key === undefined || !(key in detected);
  });
  if (!isDropped) return;
  variables.warn(
    `${name} must be a list of key=value, with percent-encoded keys and values of at most 255 characters`,
  );
}

/** Headers hold credentials, so the messages give only an entry's position. */
function checkHeaders(variables: OtelVariables, name: string): void {
  const entries = entriesOf(variables, name);
  const valid = entries.filter((entry, index) => {
    const subject = `entry ${index + 1} of ${name}`;
    const detail = `${subject} must be an HTTP header as name=value, with a percent-encoded value`;
    const [header] = Object.entries(parseKeyPairsIntoRecord(entry));
    if (header === undefined) variables.warn(detail);
    else if (!isValidHeader(header)) throw new KvError("option-invalid", detail);
    else if (entry.includes(";")) variables.warn(`${subject} contains ';'; write it as %3B`);
    else return true;
    return false;
  });
  // The exporter reads the variable itself, and would send the part of a value before its ';'.
  if (valid.length < entries.length) process.env[name] = valid.join(",");
}

function isValidHeader([name, value]: readonly [string, string]): boolean {
  try {
    validateHeaderName(name);
    validateHeaderValue(name, value);
    return true;
  } catch {
    return false;
  }
}

/** The path is not quoted, because a common mistake is to give the key itself. */
function readPemFile(variables: OtelVariables, name: string): string | undefined {
  const path = variables.text(name);
  if (path === undefined) return undefined;
  try {
    const content = readFileSync(path, "utf8");
    if (content.includes("-----BEGIN ")) return content;
    variables.warn(`${name} must name a file in PEM format`);
  } catch (error) {
    if (!(error instanceof Error && "code" in error)) throw error;
    variables.warn(`${name} names a file that cannot be read (${String(error.code)})`);
  }
  return undefined;
}

function entriesOf(variables: OtelVariables, name: string): readonly string[] {
  return (variables.text(name) ?? "").split(",").filter((entry) => entry.trim() !== "");
}
