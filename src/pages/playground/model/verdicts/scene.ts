import type { Settings } from "../cluster/settings.ts";
import { has } from "../clients/names.ts";

export interface LostDisk {
  readonly node: string;
  readonly values: readonly string[];
}

/** The cluster state that a verdict considers in addition to the client operations. */
export interface Scene {
  readonly settings: Settings;
  /** What each replica holds now. */
  readonly held: ReadonlyMap<string, readonly string[]>;
  readonly lostDisks: readonly LostDisk[];
  /** The missed writes that earlier verdicts have reported. */
  readonly reported: ReadonlySet<string>;
  /** How far each node's clock is ahead, in milliseconds. */
  readonly aheadMs: ReadonlyMap<string, number>;
}

/** The replicas that store this value, or a cart that contains this item. */
export function replicasWith(name: string, { held }: Pick<Scene, "held">): readonly string[] {
  return [...held].filter(([, values]) => has(values, name)).map(([node]) => node);
}

/** The failed disk on which the value was lost; undefined if a replica still stores it or no failed disk did. */
export function diskWith(name: string, scene: Scene): LostDisk | undefined {
  if (replicasWith(name, scene).length > 0) return undefined;
  return scene.lostDisks.find(({ values }) => has(values, name));
}
