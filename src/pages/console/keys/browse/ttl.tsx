import type { RefObject } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { KeyMetadata } from "../../../../client/calls/list-page.ts";
import { ttlText } from "../../../../health/usage-text.ts";
import { useNow } from "../use-now.ts";
import { useVisible } from "../use-visible.ts";
import type { KeyAddress } from "../value/read-key.ts";
import { pagesOf } from "./read-page.ts";

/** The delay before the next query if one fails, or if the browser's clock is ahead of the node's. */
const RETRY_MS = 5_000;

/**
 * The remaining TTL of a listed key. The key may have been renewed since it was listed, as locks and sessions are, so
 * it is shown as expired only after the node has confirmed that.
 */
export function Ttl({
  address,
  listed,
}: {
  readonly address: KeyAddress;
  readonly listed: KeyMetadata;
}) {
  const [metadata, setMetadata] = useState<KeyMetadata | undefined>(listed);
  const element = useRef<HTMLTimeElement>(null);
  const expiresAt = metadata?.expiresAt;
  const now = useNow(expiresAt);
  const isDue = expiresAt !== undefined && Date.parse(expiresAt) <= now;
  const isVisible = useVisible();
  // A list can have thousands of rows that expire together.
  const needsQuery = useInViewport(element) && isVisible && isDue;
  useEffect(
    () => (needsQuery ? pollMetadata(address, setMetadata) : undefined),
    [address.bucket, address.key, needsQuery],
  );
  if (metadata === undefined) return <time dateTime={listed.expiresAt}>expired</time>;
  if (expiresAt === undefined) return null;
  return (
    <time ref={element} dateTime={expiresAt}>
      TTL {isDue ? "…" : ttlText(expiresAt, now)}
    </time>
  );
}

/** @returns a function that stops the polling */
function pollMetadata(
  { bucket, key }: KeyAddress,
  onResult: (metadata: KeyMetadata | undefined) => void,
): () => void {
  const end = new AbortController();
  // A key is the first of those that have it as their prefix.
  const readPage = pagesOf(bucket, key, 1);
  const query = async (): Promise<void> => {
    // The frame already reports an unavailable node.
    const page = await readPage(undefined, end.signal).catch(() => undefined);
    if (end.signal.aborted) return;
    if (page !== undefined) onResult(page.metadata?.get(key));
    setTimeout(() => void query(), RETRY_MS);
  };
  void query();
  return () => end.abort();
}

function useInViewport(element: RefObject<Element | null>): boolean {
  const [isInViewport, setInViewport] = useState(false);
  useEffect(() => {
    const observer = new IntersectionObserver((entries) =>
      setInViewport(entries.at(-1)?.isIntersecting === true),
    );
    if (element.current !== null) observer.observe(element.current);
    return () => observer.disconnect();
  }, [element]);
  return isInViewport;
}
