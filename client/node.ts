/**
 * The entry point that the package's export conditions choose in Node. It has the names of `mod.ts`, and
 * makes their clients send through `node:http` instead of `fetch` (ADR 139).
 * @module
 */
import { setBuiltIn } from "./client-options.ts";
import { realTime } from "./requests/transport/real-time.ts";
import { checkedTransport } from "./requests/transport/tls-options.ts";
import { setRunContext } from "./transactions/outside-writes.ts";
import { runContext } from "./transactions/run-context.ts";

setBuiltIn({ seams: realTime, transport: checkedTransport });
// The build makes both module forms of this file import the CommonJS form of the context (ADR 133).
setRunContext(runContext);

// biome-ignore lint/performance/noReExportAll: both entry points must have the same names
export * from "./mod.ts";
