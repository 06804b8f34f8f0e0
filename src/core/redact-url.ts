const SCHEME = /^\s*[a-z][a-z\d+.-]*:\/\//i;
/** As in the connection strings of .NET, ODBC, libpq and redis-py: `HOST:PORT,password=…`. */
const PASSWORD_FIELD = /[\s,;?&](?:password|passwd|pwd)\s*=/i;

/**
 * Hides the credentials and the query of a URL, an address or a list of them, for a message or a report.
 *
 * The text need not be valid, and a password may contain any character, including `@`, `/`, `#` and `,`. So this hides
 * everything between the first scheme and the last `@`, which in a list includes the earlier entries. For example,
 * `https://ada:pw@host/path?key=1` becomes `https://***@host/path?***`. A password field counts as the start of a query.
 */
export function redactUrl(text: string): string {
  const [scheme = ""] = SCHEME.exec(text) ?? [];
  const at = text.lastIndexOf("@");
  const ends = [text.indexOf("?"), text.search(PASSWORD_FIELD)].filter((index) => index >= 0);
  const query = ends.length === 0 ? -1 : Math.min(...ends);
  // Either the password contains the `?`, or the query contains the `@`. So no part is safe to show.
  if (query >= 0 && query < at) return `${scheme}***`;
  const shown = query < 0 ? text : `${text.slice(0, query + 1)}***`;
  return at < 0 ? shown : `${scheme}***${shown.slice(at)}`;
}

/**
 * As {@link redactUrl}, for one entry of a comma-separated list. If the list has an `@` or a password field, this returns the whole list,
 * redacted, because the entry may be a fragment of a password: `http://ada:se,cret@host` splits into `http://ada:se`,
 * in which `redactUrl` would find nothing to hide, and `cret@host`.
 */
export function redactEntry(entry: string, list: string): string {
  return redactUrl(list.includes("@") || hasPasswordField(list) ? list : entry);
}

export function hasPasswordField(text: string): boolean {
  return PASSWORD_FIELD.test(text);
}

/** Whether the text looks like `USER:PASSWORD@HOST`, or has a password field. The `@` of a member's `ID@ZONE=HOST:PORT` does not count. */
export function hasPassword(text: string): boolean {
  return /^[^:]*:.*@(?![^,:=]*=)/s.test(text) || hasPasswordField(text);
}

/**
 * Like {@link hasPassword}, for text that may also be a key such as `user:ada@example.com`, which errors should show in
 * full. So the text needs a scheme (`http://ada@host`, `http://ada:pw@host`) or a port (`ada:pw@host:7000`).
 */
export function isUrlWithCredentials(text: string): boolean {
  return (
    /^[^/]*:\/\/[^/@:]*(?:@|:.*@)/s.test(text) ||
    /^[^:]*:.*@[^@=,]+:\d+(?:[,/]|$)/s.test(text) ||
    hasPasswordField(text)
  );
}
