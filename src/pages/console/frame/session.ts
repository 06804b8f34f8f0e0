// Nothing outlives its user: the views are bound to whoever first saw them, and any other user gets a new page.
import { signal } from "@preact/signals";
import { beginLogin, dropLogin, isRevoked, login, revokeLogin } from "../../parts/login.ts";
import { needsLogin, requestJson } from "../../parts/request.ts";
import { blankEntry, HOME } from "../navigation/entry.ts";
import { address, replaceAddress } from "../navigation/place.ts";
import { hasUnsaved } from "../navigation/unsaved.ts";
import type { Nodes } from "../node/nodes-response.ts";
import { queryClient } from "../node/queries.ts";
import { user } from "../node/user.ts";
import { Refusal } from "../../parts/errors.ts";

/** What an Authorization header can carry. */
const TOKEN_FORM = /^[\w.~+/-]+=*$/;
const INVALID_TOKEN = "Invalid token. Check it and try again.";

/** Whether the views exist. After a 401, they do only if they hold unsaved input, and then outside the document. */
export const hasViews = signal(true);
/** Whether the last session ended without a logout in this tab. */
export const wasEnded = signal(false);

/** The name of the user to whom the views and their route belong. */
let owner: string | undefined;

/** Ends the session on a 401, or on a logout elsewhere. Call it once. */
export function watchSession(): void {
  needsLogin.subscribe((isNeeded) => {
    if (!isNeeded) return;
    owner = login.value?.user ?? user.value?.name;
    wasEnded.value = login.value !== undefined;
    dropLogin();
    // The route stays in memory, for the case that the same user returns.
    if (owner !== undefined) blankEntry();
    if (!hasUnsaved()) discardViews();
  });
  addEventListener("storage", endIfRevoked);
  // Back can restore a page from the browser's memory, whose user may have logged out since.
  addEventListener("pageshow", ({ persisted }) => {
    if (!persisted) return;
    endIfRevoked();
    reload();
  });
}

function endIfRevoked(): void {
  if (login.value !== undefined && isRevoked(login.value)) needsLogin.value = true;
}

/** @throws if the node does not accept the token */
export async function logIn(loginToken: string): Promise<void> {
  if (!TOKEN_FORM.test(loginToken)) throw new Error(INVALID_TOKEN);
  const response = await requestJson<Nodes>("v1/nodes", { loginToken }).catch((error: unknown) => {
    throw error instanceof Refusal && error.status === 401 ? new Error(INVALID_TOKEN) : error;
  });
  const name = response.user?.name ?? "";
  beginLogin({ token: loginToken, user: name });
  const isOwner = name === (owner ?? "");
  if (isOwner) replaceAddress(address.value);
  if (isOwner && hasViews.value) needsLogin.value = false;
  else reload();
}

/** Needs no response from any node. */
export function logOut(): void {
  revokeLogin();
  needsLogin.value = true;
  wasEnded.value = false;
  discardViews();
  replaceAddress(HOME);
}

function discardViews(): void {
  hasViews.value = false;
  void queryClient.resetQueries();
}

function reload(): void {
  discardViews();
  location.reload();
}
