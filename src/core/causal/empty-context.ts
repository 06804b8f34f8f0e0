/** Sent in place of a token by a writer that has seen no value. It supersedes nothing, so it needs no signature. */
export const EMPTY_CONTEXT = "none";
