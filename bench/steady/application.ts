/** How an application accesses the store. Anything that it throws counts as a user-visible failure. */
export interface Application {
  get(key: KeyName): Promise<Found>;
  put(key: KeyName, write: Write): Promise<Acknowledged>;
}

export interface KeyName {
  readonly bucket: string;
  readonly name: string;
}

/** The options of the TypeScript client that tie a write to the preceding version. */
export interface Conditions {
  readonly ifAbsent?: true;
  readonly ifMatch?: string | undefined;
  readonly context?: string | undefined;
}

export interface Write {
  readonly conditions: Conditions;
  readonly body: Uint8Array;
}

/** What a response reports about a version. */
export interface Version {
  readonly etag?: string | undefined;
  readonly context?: string | undefined;
}

export interface Acknowledged extends Version {
  /** How often the write was sent under its write id, at least. */
  readonly attempts: number;
}

export interface Found extends Version {
  /** Empty if the key is absent. Siblings have their own timestamps; that of a single value is in the ETag. */
  readonly values: readonly { readonly body: Uint8Array; readonly timestamp?: number }[];
}
