/** How a node authenticates its clients, the weakest first. Without users, a certificate allows everything. */
export const AUTHENTICATIONS = ["none", "certificates", "users", "cluster-users"] as const;

export type Authentication = (typeof AUTHENTICATIONS)[number];

export function parseAuthentication(text: unknown): Authentication | undefined {
  return AUTHENTICATIONS.find((one) => one === text);
}
