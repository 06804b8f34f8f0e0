import type { Found, Sibling } from "../../../../client/responses/reading.ts";
import { useNow } from "../use-now.ts";
import { Facts, type Fact } from "./facts.tsx";
import { seen, type Kind } from "./content/kind.ts";
import { whenText } from "./format.ts";
import { sizeText } from "../../../../core/config/byte-size.ts";

const KINDS: Readonly<Record<Kind, string>> = {
  empty: "empty",
  json: "JSON",
  text: "text",
  image: "image",
  binary: "binary",
};

export function ValueFacts({ found }: { found: Found | Sibling }) {
  const { value, contentType, contentEncoding } = found;
  const facts: Fact[] = [];
  if (value !== null) {
    const kind =
      contentEncoding === undefined ? KINDS[seen(value, contentType).kind] : contentEncoding;
    facts.push(["Content", `${kind}, ${sizeText(value.length)}`]);
    facts.push(["Content type", contentType ?? "none"]);
  }
  facts.push(...useTimeFacts(found));
  if ("etag" in found && found.etag !== undefined) {
    facts.push(["ETag", <code class="small">{found.etag}</code>]);
  }
  return <Facts facts={facts} />;
}

export function useTimeFacts({
  lastModified,
  expiresAt,
}: Pick<Found, "lastModified" | "expiresAt">): Fact[] {
  const now = useNow();
  const facts: Fact[] = [];
  if (lastModified !== undefined) facts.push(["Modified", <When iso={lastModified} now={now} />]);
  facts.push(["Expires", expiresAt === undefined ? "never" : <When iso={expiresAt} now={now} />]);
  return facts;
}

function When({ iso, now }: { iso: string; now: number }) {
  return (
    <time dateTime={iso} title={new Date(iso).toLocaleString()}>
      {whenText(iso, now)}
    </time>
  );
}
