/**
 * The entry point that the package's export conditions choose in Node. It has the names of `mod.ts`, and
 * makes their clients send through undici instead of `fetch` (ADR 99).
 * @module
 */
import { setBuiltInTransport } from "./client-options.ts";
import { nodeTransport } from "./requests/transport/node-transport.ts";
import { setRunContext } from "./transactions/outside-writes.ts";
import { runContext } from "./transactions/run-context.ts";

setBuiltInTransport(nodeTransport);
// The build makes both module forms of this file import the CommonJS form of the context (ADR 133).
setRunContext(runContext);

// biome-ignore lint/performance/noReExportAll: both entry points must have the same names
export * from "./mod.ts";
