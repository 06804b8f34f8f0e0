import { parseFileJson } from "../encoding/file-json.ts";
import { fieldsOf, textIn } from "../encoding/json-fields.ts";
import { KvError } from "../errors.ts";
import { isBucketName, type BucketName } from "../ids.ts";

/**
 * One entry of `--mirror-tokens`: the bearer token with which this cluster authenticates to another site of its
 * mirrors. It is sent only to these origins, and only for these buckets.
 */
export interface MirrorToken {
  readonly origins: readonly string[];
  /** undefined: all buckets. */
  readonly buckets: readonly string[] | undefined;
  readonly token: string;
}

const FIELDS: ReadonlySet<string> = new Set(["urls", "buckets", "token"]);
const BEARER_TOKEN = /^[\w.~+/-]+=*$/;

/** An entry that names the bucket takes precedence over one for all buckets. */
export function tokenFor(
  tokens: readonly MirrorToken[],
  origin: string,
  bucket: BucketName,
): string | undefined {
  const entries = tokens.filter(({ origins }) => origins.includes(origin));
  const specific = entries.find(({ buckets }) => buckets?.includes(bucket));
  return (specific ?? entries.find(({ buckets }) => buckets === undefined))?.token;
}

/**
 * Parses the file of `--mirror-tokens`. Errors quote nothing from it, because a token may be in the wrong place.
 * @throws KvError `option-invalid`
 */
export function parseMirrorTokens(text: string): readonly MirrorToken[] {
  let json: unknown;
  try {
    json = parseFileJson(text);
  } catch {
    throw invalid("the file is not JSON");
  }
  const fields = fieldsOf(json);
  const peers = fields?.get("peers");
  if (fields?.size !== 1 || !Array.isArray(peers))
    throw invalid('the file must have the form {"peers": [{"urls": […], "token": "…"}]}');
  return peers.map((peer, at) => parseEntry(peer, `peers[${at}]`));
}

function parseEntry(json: unknown, name: string): MirrorToken {
  const fields = fieldsOf(json);
  if (fields === undefined || [...fields.keys()].some((field) => !FIELDS.has(field)))
    throw invalid(`${name} must be an object with only the fields ${[...FIELDS].join(", ")}`);
  const [urls, buckets] = [fields.get("urls"), fields.get("buckets")];
  if (!isListOf(urls, isOrigin))
    throw invalid(`${name}.urls must list one or more URLs of the form http(s)://HOST[:PORT]`);
  if (buckets !== undefined && !isListOf(buckets, isBucketName))
    throw invalid(`${name}.buckets must list one or more bucket names; omit it for all buckets`);
  const token = textIn(fields, "token") ?? "";
  if (!BEARER_TOKEN.test(token))
    throw invalid(`${name}.token must be a token as printed by 'kv user add'`);
  return { origins: urls.map((url) => new URL(url).origin), buckets, token };
}

function isListOf(json: unknown, isValid: (text: string) => boolean): json is readonly string[] {
  if (!Array.isArray(json) || json.length === 0) return false;
  return json.every((item) => typeof item === "string" && isValid(item));
}

function isOrigin(text: string): boolean {
  if (!URL.canParse(text)) return false;
  const { href, origin, protocol } = new URL(text);
  return /^https?:$/.test(protocol) && href === `${origin}/`;
}

function invalid(detail: string): KvError {
  return new KvError("option-invalid", detail);
}
