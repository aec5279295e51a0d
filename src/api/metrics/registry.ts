/**
 * Re-exports prom-client's registry for a dynamic import. Importing the CommonJS package itself
 * dynamically would not work, because the bundler changes its exports.
 */

export { Registry } from "prom-client";
