/**
 * The entry point that the package's export conditions choose in Node. It has the names of `mod.ts`, and
 * makes their clients send through undici instead of `fetch` (ADR 99).
 * @module
 */
import { setBuiltInTransport } from "./client-options.ts";
import { nodeTransport } from "./requests/transport/node-transport.ts";

setBuiltInTransport(nodeTransport);

// biome-ignore lint/performance/noReExportAll: both entry points must have the same names
export * from "./mod.ts";
