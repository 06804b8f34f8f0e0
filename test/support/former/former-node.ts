import { pathToFileURL } from "node:url";
import { KvError } from "../../../src/core/errors.ts";
import type { ClusterConfig } from "../../../src/core/layout/cluster-config.ts";
import type { ConfigChange } from "../../../src/core/layout/config-change.ts";
import { clusterConfigJson } from "../../../src/core/layout/config-json.ts";
import type { Layout, Member } from "../../../src/core/layout/layout.ts";
import { readClusterConfig } from "../../../src/core/messages/cluster-config.ts";
import type { ServedNode } from "../../../src/node/served-node.ts";
import { StorageError } from "../../../src/ports/storage.ts";
import type { Program } from "../../../src/simulation/machine.ts";
import { formerRelease } from "./release.ts";

type OpenArguments = Parameters<Program["open"]>;
/** The previous release calls the cluster configuration `document`. */
type WithDocument<T> = Omit<T, "clusterConfig"> & { readonly document: ClusterConfig };
type FormerModules = WithDocument<OpenArguments[1]>;
type FormerNode = WithDocument<ServedNode>;

/** Members of {@link ServedNode} that have another name in the previous release. */
const FORMER_NAMES: ReadonlyMap<string | symbol, string> = new Map<keyof ServedNode, string>([
  ["hasClusterConfig", "isInformed"],
  ["startupChecked", "judged"],
]);

interface FormerModule {
  readonly documentJson: (document: ClusterConfig) => unknown;
  readonly firstClusterDocument: (members: readonly Member[]) => ClusterConfig;
  readonly KvError: typeof KvError;
  readonly Node: {
    open(options: OpenArguments[0], modules: FormerModules): Promise<FormerNode>;
  };
  readonly readDocument: (json: unknown, layout: Layout) => ClusterConfig;
  readonly StorageError: typeof StorageError;
}

/** The previous release's node, adapted to run on the same port interfaces as the current one. */
export async function formerNode(): Promise<Program> {
  const path = pathToFileURL(formerRelease().node).href;
  const former = (await import(path)) as FormerModule;
  shareErrors(former);
  return {
    open: async (options, { clusterConfig, ...modules }) => {
      const { layout } = clusterConfig;
      const first = former.firstClusterDocument(layout.members);
      const document = former.readDocument(clusterConfigJson(clusterConfig), first.layout);
      const node = await former.Node.open(options, { ...modules, document });
      return asPresent(node, (its) => readClusterConfig(former.documentJson(its), layout));
    },
  };
}

/**
 * The ports throw the current release's error classes. The previous release must recognise them, or
 * it treats them as bugs, and vice versa.
 */
function shareErrors(former: FormerModule): void {
  Object.setPrototypeOf(former.KvError.prototype, KvError.prototype);
  const isOwn = Function.prototype[Symbol.hasInstance].bind(former.StorageError);
  Object.defineProperty(former.StorageError, Symbol.hasInstance, {
    value: (error: unknown) => error instanceof StorageError || isOwn(error),
    configurable: true,
  });
}

/**
 * The previous release's configurations lack newer bucket properties, and use its own layout class,
 * whose methods may have other names.
 */
function asPresent(
  node: FormerNode,
  translated: (its: ClusterConfig) => ClusterConfig,
): ServedNode {
  let its = node.document;
  let document = translated(its);
  return new Proxy(node, {
    get(target, name) {
      if (name === "clusterConfig") {
        if (its !== target.document) {
          its = target.document;
          document = translated(its);
        }
        return document;
      }
      // In that release, the properties of `MemberStatus` are on the node itself.
      if (name === "memberStatus") return target;
      if (name === "change") {
        return async (change: ConfigChange) => translated(await target.change(change));
      }
      const member: unknown = Reflect.get(target, FORMER_NAMES.get(name) ?? name, target);
      return typeof member === "function" ? (member.bind(target) as unknown) : member;
    },
  }) as unknown as ServedNode;
}
