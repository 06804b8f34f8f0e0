/**
 * This folder re-exports Node's native implementations. Browser bundles replace it with `plain`, through the `browser`
 * field of package.json.
 */
export { Buffer } from "node:buffer";
