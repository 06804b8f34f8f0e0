/** The request timeout. It is long because a user would rather wait than see an error. */
export const REQUEST_TIMEOUT_MS = 10_000;
