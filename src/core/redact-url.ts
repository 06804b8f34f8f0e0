const SCHEME = /^\s*[a-z][a-z\d+.-]*:\/\//i;

/**
 * Hides the credentials and the query of a URL, an address or a list of them, for a message or a report.
 *
 * The text need not be valid, and a password may contain any character, including `@`, `/`, `#` and `,`. So this hides
 * everything between the first scheme and the last `@`, which in a list includes the earlier entries. For example,
 * `https://ada:pw@host/path?key=1` becomes `https://***@host/path?***`.
 */
export function redactUrl(text: string): string {
  const [scheme = ""] = SCHEME.exec(text) ?? [];
  const at = text.lastIndexOf("@");
  const query = text.indexOf("?");
  // Either the password contains the `?`, or the query contains the `@`. So no part is safe to show.
  if (query >= 0 && query < at) return `${scheme}***`;
  const shown = query < 0 ? text : `${text.slice(0, query)}?***`;
  return at < 0 ? shown : `${scheme}***${shown.slice(at)}`;
}

/**
 * As {@link redactUrl}, for one entry of a comma-separated list. If the list has an `@`, this returns the whole list,
 * redacted, because the entry may be a fragment of a password: `http://ada:se,cret@host` splits into `http://ada:se`,
 * in which `redactUrl` would find nothing to hide, and `cret@host`.
 */
export function redactEntry(entry: string, list: string): string {
  return redactUrl(list.includes("@") ? list : entry);
}

/** Whether the text looks like `USER:PASSWORD@HOST`. The `@` of a member's `ID@ZONE=HOST:PORT` does not count. */
export function hasPassword(text: string): boolean {
  return /^[^:]*:.*@(?![^,:=]*=)/s.test(text);
}

/**
 * Like {@link hasPassword}, for text that may also be a key such as `user:ada@example.com`, which errors should show in
 * full. So the text needs a scheme (`http://ada@host`, `http://ada:pw@host`) or a port (`ada:pw@host:7000`).
 */
export function isUrlWithCredentials(text: string): boolean {
  return (
    /^[^/]*:\/\/[^/@:]*(?:@|:.*@)/s.test(text) || /^[^:]*:.*@[^@=,]+:\d+(?:[,/]|$)/s.test(text)
  );
}
