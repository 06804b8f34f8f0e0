import { timestampOfEtag } from "../etag.ts";

/**
 * The client's locks and elections store the holder's value unchanged in a `strong` key, so that any reader can use it.
 * What describes the lease itself is a label in the content type: `text/plain; lease=10; token=3679…`. A conditional
 * write with this label asks for an exclusive lease, in a form that nodes of every release accept.
 *
 * The fencing token is the timestamp of the acquiring write, which the client learns only from the response. So until
 * the first renewal adds the parameter, the token is read from the ETag.
 */
const LABEL = /; lease=[\d.]+(?:; token=(\d+))?$/;

export function labelled(
  contentType: string,
  { ttlSeconds, token }: { readonly ttlSeconds: number; readonly token?: number | undefined },
): string {
  return `${contentType}; lease=${ttlSeconds}${token === undefined ? "" : `; token=${token}`}`;
}

export function withoutLabel(contentType: string): string {
  return contentType.replace(LABEL, "");
}

export function isLabelled(contentType: string | undefined): boolean {
  return contentType !== undefined && LABEL.test(contentType);
}

/** @returns the holder's fencing token; undefined if the key has no label, because another client wrote it */
export function tokenOf({
  contentType = "",
  etag = "",
}: {
  readonly contentType?: string | undefined;
  readonly etag?: string | undefined;
}): number | undefined {
  const label = LABEL.exec(contentType);
  if (label === null) return undefined;
  return label[1] === undefined ? timestampOfEtag(etag) : Number(label[1]);
}
