/**
 * Turns off V8's optimising compiler in a server of a test, which preloads this module. Such a server exits
 * before the compiler's work pays off, which is about a fifth of its CPU time. V8 rejects all code caches
 * after the change of a flag, so the change waits for the first request, when the server has been loaded.
 * @module
 */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { setFlagsFromString } from "node:v8";

const channel = "http.server.request.start";

function onRequest(): void {
  unsubscribe(channel, onRequest);
  setFlagsFromString("--no-turbofan");
  // These are V8's defaults. The server's own thresholds would compile more code that never pays off.
  setFlagsFromString("--invocation-count-for-maglev=400");
  setFlagsFromString("--minimum-invocations-after-ic-update=500");
}

subscribe(channel, onRequest);
