import { changeFile } from "../files/change-file.ts";

/**
 * A second copy of a token, which `kv` reads if the token's file is empty. In `kv user set … --new-token > FILE`, the
 * shell empties FILE before `kv` starts. Only a token that works is saved in it. It takes `kv init --token-fallback`,
 * because a script that moves the token to a vault would otherwise leave the copy behind.
 */
export function fallbackOf(tokenFile: string): string {
  return `${tokenFile}.fallback`;
}

export function saveFallback(tokenFile: string, token: string): Promise<void> {
  return saveToken(fallbackOf(tokenFile), token);
}

export function saveToken(file: string, token: string): Promise<void> {
  return changeFile(file, () => Promise.resolve(`${token}\n`), { file: 0o600, folder: 0o700 });
}
