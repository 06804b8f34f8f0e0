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
import { formerChange, formerPorts, withTimestamps } from "./former-names.ts";
import { FORMER, formerRelease } from "./release.ts";

type OpenArguments = Parameters<Program["open"]>;
/** Release 0.5.0 calls the cluster configuration `document`. */
type FormerModules = OpenArguments[1] & { readonly document: ClusterConfig };

/** Members of {@link ServedNode} that have another name in release 0.5.0. */
const NAMES_0_5_0: ReadonlyMap<string | symbol, string> = new Map<keyof ServedNode, string>([
  ["clusterConfig", "document"],
  ["hasClusterConfig", "isInformed"],
  ["startupChecked", "judged"],
]);

interface FormerModule {
  readonly clusterConfigJson: (config: ClusterConfig) => unknown;
  readonly firstClusterConfig: (members: readonly Member[]) => ClusterConfig;
  readonly KvError: typeof KvError;
  readonly Node: {
    open(options: OpenArguments[0], modules: FormerModules): Promise<ServedNode>;
  };
  readonly readClusterConfig: (json: unknown, layout: Layout) => ClusterConfig;
  readonly StorageError: typeof StorageError;
}

/** The node of the previous release, or of 0.5.0, adapted to run on the same port interfaces as the current one. */
export async function formerNode(commit = FORMER): Promise<Program> {
  const path = pathToFileURL(formerRelease(commit).node).href;
  const former = (await import(path)) as FormerModule;
  shareErrors(former);
  return {
    open: async (options, { clusterConfig, ...modules }) => {
      const { layout } = clusterConfig;
      const first = former.firstClusterConfig(layout.members);
      const config = former.readClusterConfig(clusterConfigJson(clusterConfig), first.layout);
      const node = await former.Node.open(options, {
        ...modules,
        ...formerPorts(modules),
        clusterConfig: config,
        document: config,
      });
      return asPresent(commit === FORMER ? node : withCurrentNames(node), (its) =>
        readClusterConfig(former.clusterConfigJson(its), layout),
      );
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
  node: ServedNode,
  translated: (its: ClusterConfig) => ClusterConfig,
): ServedNode {
  let its = node.clusterConfig;
  let config = translated(its);
  const operations = withTimestamps(node.operations);
  return new Proxy(node, {
    get(target, name) {
      if (name === "clusterConfig") {
        if (its !== target.clusterConfig) {
          its = target.clusterConfig;
          config = translated(its);
        }
        return config;
      }
      if (name === "operations") return operations;
      if (name === "change") {
        return async (change: ConfigChange) =>
          translated(await target.change(formerChange(change)));
      }
      return boundMember(target, name);
    },
  });
}

/** Adapts a node of release 0.5.0, which has the properties of `MemberStatus` on the node itself. */
function withCurrentNames(node: ServedNode): ServedNode {
  return new Proxy(node, {
    get: (target, name) =>
      name === "memberStatus" ? target : boundMember(target, NAMES_0_5_0.get(name) ?? name),
  });
}

/** Private fields are not accessible through a proxy, so methods must run on the node itself. */
function boundMember(node: ServedNode, name: string | symbol): unknown {
  const member: unknown = Reflect.get(node, name);
  return typeof member === "function" ? member.bind(node) : member;
}
