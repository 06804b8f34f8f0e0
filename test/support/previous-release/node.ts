import { pathToFileURL } from "node:url";
import { KvError } from "../../../src/core/errors.ts";
import type { ClusterConfig } from "../../../src/core/layout/cluster-config.ts";
import type { ConfigChange } from "../../../src/core/layout/config-change.ts";
import { clusterConfigJson } from "../../../src/core/layout/config-json.ts";
import type { Layout } from "../../../src/core/layout/layout.ts";
import type { Member } from "../../../src/core/layout/member.ts";
import { readClusterConfig } from "../../../src/core/messages/cluster-config.ts";
import type { ServedNode } from "../../../src/ports/served-node.ts";
import { StorageError } from "../../../src/ports/storage.ts";
import type { Program } from "../../../src/simulation/machine.ts";
import { formerChange, formerPorts, withTimestamps } from "./names.ts";
import { PREVIOUS_COMMIT, previousRelease, RELEASE_0_5_0, RELEASE_0_6_0 } from "./release.ts";

type OpenArguments = Parameters<Program["open"]>;
/** Release 0.5.0 calls the cluster configuration `document`. */
type PreviousModules = OpenArguments[1] & {
  readonly document: ClusterConfig;
  /** `separatedBytesMin` in releases up to 0.7.0. */
  readonly apartBytesMin: number | undefined;
};

/** Members of {@link ServedNode} that have another name in release 0.5.0. */
const NAMES_0_5_0: ReadonlyMap<string | symbol, string> = new Map<keyof ServedNode, string>([
  ["clusterConfig", "document"],
  ["hasClusterConfig", "isInformed"],
  ["startupChecked", "judged"],
]);

interface PreviousExports {
  readonly clusterConfigJson: (config: ClusterConfig) => unknown;
  readonly firstClusterConfig: (members: readonly Member[]) => ClusterConfig;
  readonly KvError: typeof KvError;
  readonly Node: {
    open(options: OpenArguments[0], modules: PreviousModules): Promise<ServedNode>;
  };
  readonly readClusterConfig: (json: unknown, layout: Layout) => ClusterConfig;
  readonly StorageError: typeof StorageError;
}

/** The node of the previous release, or of an earlier one, adapted to run on the same port interfaces as the current one. */
export async function previousReleaseNode(commit = PREVIOUS_COMMIT): Promise<Program> {
  const path = pathToFileURL(previousRelease(commit).node).href;
  const previous = (await import(path)) as PreviousExports;
  shareErrors(previous);
  const hasFormerNames = commit === RELEASE_0_6_0 || commit === RELEASE_0_5_0;
  return {
    open: async (options, { clusterConfig, ...modules }) => {
      const { layout } = clusterConfig;
      const first = previous.firstClusterConfig(layout.members);
      const config = previous.readClusterConfig(clusterConfigJson(clusterConfig), first.layout);
      let node = await previous.Node.open(options, {
        ...modules,
        ...(hasFormerNames && formerPorts(modules)),
        clusterConfig: config,
        document: config,
        apartBytesMin: modules.separatedBytesMin,
      });
      if (commit === RELEASE_0_5_0) node = withCurrentNames(node);
      if (hasFormerNames) node = withCurrentFields(node);
      return withCurrentConfig(node, (oldConfig) =>
        readClusterConfig(previous.clusterConfigJson(oldConfig), layout),
      );
    },
  };
}

/**
 * The ports throw the current release's error classes. The previous release must recognise them, or
 * it treats them as bugs, and vice versa.
 */
function shareErrors(previous: PreviousExports): void {
  Object.setPrototypeOf(previous.KvError.prototype, KvError.prototype);
  const isOwn = Function.prototype[Symbol.hasInstance].bind(previous.StorageError);
  Object.defineProperty(previous.StorageError, Symbol.hasInstance, {
    value: (error: unknown) => error instanceof StorageError || isOwn(error),
    configurable: true,
  });
}

/**
 * The previous release's configurations lack newer bucket properties, and use its own layout class,
 * whose methods may have other names.
 */
function withCurrentConfig(
  node: ServedNode,
  translate: (oldConfig: ClusterConfig) => ClusterConfig,
): ServedNode {
  let oldConfig = node.clusterConfig;
  let config = translate(oldConfig);
  return new Proxy(node, {
    get(target, name) {
      if (name === "clusterConfig") {
        if (oldConfig !== target.clusterConfig) {
          oldConfig = target.clusterConfig;
          config = translate(oldConfig);
        }
        return config;
      }
      if (name === "change") {
        return async (change: ConfigChange) => translate(await target.change(change));
      }
      return boundMember(target, name);
    },
  });
}

/** Adapts a node of a release up to 0.6.0, whose versions and configuration changes have other field names. */
function withCurrentFields(node: ServedNode): ServedNode {
  const operations = withTimestamps(node.operations);
  return new Proxy(node, {
    get(target, name) {
      if (name === "operations") return operations;
      if (name === "change") return (change: ConfigChange) => target.change(formerChange(change));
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
