import { utf8 } from "../../../core/encoding/bytes.ts";
import { fieldsOf } from "../../../core/encoding/json-fields.ts";
import { KvError } from "../../../core/errors.ts";
import type { Link, NetworkChange } from "../../../core/membership/dev-network.ts";
import type { Exchange } from "../exchange.ts";
import { readDevRequest } from "./dev-route.ts";
import type { RouteModules } from "./route.ts";

/** The body of each action. */
const FORMS = new Map([
  ["partition", '{"action": "partition", "groups": [["n1"], ["n2", "n3"]]}'],
  ["isolate", '{"action": "isolate", "node": "n1"}'],
  ["cut", '{"action": "cut", "links": [{"from": "n1", "to": "n2"}]}'],
  ["heal", '{"action": "heal"} or {"action": "heal", "repair": false}'],
]);

/** `POST /v1/dev-network`: cuts or restores links between the nodes that `kv dev` runs. */
export async function handleDevNetwork(exchange: Exchange, { dev }: RouteModules): Promise<void> {
  const known = dev.all?.map(({ node }) => node) ?? [];
  await dev.changeNetwork(changeOf(await readDevRequest(exchange), known));
  const body = utf8(`${JSON.stringify(dev.network)}\n`);
  exchange.respond(200, ["Content-Type", "application/json", "Cache-Control", "no-store"], body);
}

function changeOf(body: unknown, known: readonly string[]): NetworkChange {
  const fields = fieldsOf(body);
  const action = fields?.get("action");
  const form = typeof action === "string" ? FORMS.get(action) : undefined;
  if (fields === undefined || form === undefined)
    throw invalid(`"action" must be one of ${[...FORMS.keys()].join(", ")}`);
  const malformed = invalid(`the body must be like ${form}`);
  const argument = (name: string): unknown => {
    if ([...fields.keys()].some((key) => key !== "action" && key !== name)) throw malformed;
    return fields.get(name);
  };
  const listOf = <T>(list: unknown, itemOf: (item: unknown) => T): readonly T[] => {
    if (!Array.isArray(list) || list.length === 0) throw malformed;
    return list.map(itemOf);
  };
  const nodeOf = (id: unknown): string => {
    if (typeof id !== "string") throw malformed;
    if (known.includes(id)) return id;
    throw invalid(`kv dev runs ${known.join(", ")}, but not '${id.slice(0, 80)}'`);
  };
  const linkOf = (link: unknown): Link => {
    const ends = fieldsOf(link);
    if (ends?.size !== 2) throw malformed;
    const [from, to] = [nodeOf(ends.get("from")), nodeOf(ends.get("to"))];
    if (from === to) throw invalid(`a link joins two nodes, but both ends are ${from}`);
    return { from, to };
  };
  if (action === "partition")
    return { action, groups: listOf(argument("groups"), (group) => listOf(group, nodeOf)) };
  if (action === "isolate") return { action, node: nodeOf(argument("node")) };
  if (action === "cut") return { action, links: listOf(argument("links"), linkOf) };
  const repair = argument("repair") ?? true;
  if (typeof repair !== "boolean") throw malformed;
  return { action: "heal", repair };
}

function invalid(detail: string): KvError {
  return new KvError("request-invalid", detail);
}
