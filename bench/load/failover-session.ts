import type { Session } from "./session.ts";

/**
 * Behaves like a client with several endpoints: requests go round-robin, and a failed request is
 * retried once on another endpoint.
 */
export function failoverSession(sessions: readonly Session[]): Session {
  let turn = 0;
  const at = (index: number): Session => {
    const session = sessions[index % sessions.length];
    if (session === undefined) throw new Error("there is an endpoint");
    return session;
  };
  return {
    async send(op, key) {
      turn += 1;
      const first = turn;
      const failure = await at(first).send(op, key);
      return failure === undefined ? undefined : at(first + 1).send(op, key);
    },
    async close() {
      await Promise.all(sessions.map((session) => session.close()));
    },
  };
}
