import type { PlannedStep, Seen } from "./transactional.ts";
import { shuffled } from "../../simulation/adapters/shuffled.ts";
import type { ClientModules, ClientOptions } from "./client-process.ts";
import { Transactor } from "./transactor.ts";

const ACCOUNTS = 8;
/** Low enough that bounds reject some transfers. */
const OPENING_BALANCE = 10;
const AMOUNT_MAX = 5;
export const BANK_TOTAL: number = ACCOUNTS * OPENING_BALANCE;
const USERS = 3;
const NAMES = 5;
/** Then the clients move to new keys, because writes of unknown outcome accumulate on a key and could excuse errors. */
const TURNS_A_GENERATION = 2_000;

type Modules = ClientModules & { readonly turn: () => number };

/** Transfers between accounts, by conditional puts or by bounded increments. No single-key write changes a balance. */
export function bankClient(options: ClientOptions, modules: Modules): () => Promise<boolean> {
  const client = new Transactor(options, modules);
  const { rng } = modules;
  let opened: string | undefined;
  return async () => {
    const bank = generation("bank", modules);
    const accounts = numbered(`${bank}/account`, ACCOUNTS);
    if (opened !== bank) {
      const isOpen = await client.commit(accounts.map((it) => put(it, OPENING_BALANCE, "absent")));
      if (isOpen) opened = bank;
      return isOpen;
    }
    const [from = "", to = ""] = shuffled(accounts, rng);
    const [amount, choice] = [1 + rng.below(AMOUNT_MAX), rng.fraction()];
    const counted = add(`${bank}/count`, 1);
    if (choice < 0.25)
      return (await client.getAtomically(accounts, { total: BANK_TOTAL })) !== undefined;
    if (choice < 0.4) return client.commit([add(from, -amount, 0), add(to, amount)]);
    if (choice < 0.5) return client.commit([add(from, -amount, 0), add(to, amount), counted]);
    if (choice < 0.6) return client.write(choice < 0.55 ? counted : add(from, 0));
    const source = await client.get(from);
    if (typeof source !== "object") return source !== undefined;
    if (choice < 0.7) return client.write(put(from, source.value, source));
    const target = await client.get(to);
    if (typeof target !== "object") return target !== undefined;
    const moved = Math.min(amount, Number(source.value));
    return client.commit([
      put(from, Number(source.value) - moved, source),
      put(to, Number(target.value) + moved, target),
    ]);
  };
}

/** Users take, change and give up unique names. A user's key and its name's key have each other as their values. */
export function indexClient(options: ClientOptions, modules: Modules): () => Promise<boolean> {
  const client = new Transactor(options, modules);
  const { rng } = modules;
  return async () => {
    const index = generation("index", modules);
    const [users, names] = [numbered(`${index}/user`, USERS), numbered(`${index}/name`, NAMES)];
    const [[user = "", other = ""], [name = ""]] = [shuffled(users, rng), shuffled(names, rng)];
    const choice = rng.fraction();
    if (choice < 0.25)
      return (await client.getAtomically([...users, ...names], { paired: true })) !== undefined;
    if (choice < 0.35) return (await client.get(name)) !== undefined;
    const seen = await client.get(user);
    if (seen === undefined) return false;
    const claim = [put(user, name, seen), put(name, user, "absent")];
    if (seen === "absent") return client.commit(claim);
    if (choice < 0.5 || seen.value === name) return client.write(put(user, seen.value, seen));
    const release: PlannedStep = { key: seen.value, write: { kind: "delete" } };
    if (choice < 0.6) return client.commit([{ ...release, key: user, expect: seen }, release]);
    if (choice < 0.8) return client.commit([...claim, release]);
    // A check of a key that is not written invites write skew.
    const expect = await client.get(other);
    return expect !== undefined && client.commit([...claim, release, { key: other, expect }]);
  };
}

function generation(name: string, { turn }: Modules): string {
  return `${name}-${Math.floor(turn() / TURNS_A_GENERATION)}`;
}

function numbered(prefix: string, length: number): readonly string[] {
  return Array.from({ length }, (_, i) => `${prefix}-${i}`);
}

function put(key: string, value: string | number, expect: Seen) {
  return { key, expect, write: { kind: "put", value: String(value) } } as const;
}

function add(key: string, delta: number, min?: number) {
  return { key, write: { kind: "increment", delta, min } } as const;
}
