/** A user's grants for people. @param grants null or undefined: its role applies to all buckets */
export function grantsText(grants: readonly string[] | null | undefined): string {
  if (grants === null || grants === undefined) return "all buckets";
  // A prefix may contain the space that separates the grants.
  return grants.map((grant) => (/\s/.test(grant) ? `'${grant}'` : grant)).join(" ") || "none";
}
