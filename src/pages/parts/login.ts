// A tab keeps its token to itself, and may be on another page, frozen or closed when its user logs out elsewhere. So a
// token counts only while the user's login id is in the storage that all tabs share. A logout removes that id.
import { signal } from "@preact/signals";
import { hex } from "../../core/encoding/bytes.ts";

const LOGIN = "quorate-login";

interface Login {
  readonly token: string;
  readonly user: string;
  readonly id: string;
}

/** This tab's login, which is kept until the tab closes. */
export const login = signal(storedLogin());

export function beginLogin({ token, user }: Omit<Login, "id">): void {
  const id =
    localStorage.getItem(sharedKey(user)) ?? hex(crypto.getRandomValues(new Uint8Array(8)));
  localStorage.setItem(sharedKey(user), id);
  login.value = { token, user, id };
  sessionStorage.setItem(LOGIN, JSON.stringify(login.value));
}

/** Ends the login in this tab only. */
export function dropLogin(): void {
  sessionStorage.removeItem(LOGIN);
  login.value = undefined;
}

/** Ends the user's login in every tab. */
export function revokeLogin(): void {
  if (login.value !== undefined) localStorage.removeItem(sharedKey(login.value.user));
}

export function isRevoked({ user, id }: Login): boolean {
  return localStorage.getItem(sharedKey(user)) !== id;
}

function storedLogin(): Login | undefined {
  const stored = JSON.parse(sessionStorage.getItem(LOGIN) ?? "null") as Login | null;
  if (stored !== null && !isRevoked(stored)) return stored;
  sessionStorage.removeItem(LOGIN);
  return undefined;
}

function sharedKey(user: string): string {
  return `${LOGIN}:${user}`;
}
