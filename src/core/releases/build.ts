/** The version of this build. `npm version` sets it. */
export const VERSION = "0.13.0";
