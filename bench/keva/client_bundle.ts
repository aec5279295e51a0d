/** Where the benchmark puts the bundled client, and its load generator finds it. */
export const CLIENT_BUNDLE = new URL("../../dist/bench-client.mjs", import.meta.url);
