/**
 * What the calls of one client may share. On workerd, a timer, a stream and a pending promise belong to the
 * incoming request that created them. Another request cannot use them, and they end with their request
 * without running any `finally`. Only calls that start in the same run of microtasks certainly belong to one
 * request, so only those may depend on each other there.
 * @module
 */
import { getOrCreate } from "./maps.ts";

/** Whether this is workerd, which has this class at every compatibility date. */
export function isolatesRequests(): boolean {
  return "WebSocketPair" in globalThis;
}

/** On workerd, calls `forget` before another request can run. Elsewhere it does nothing. */
export function keepInRequest(forget: () => unknown): void {
  if (isolatesRequests()) void Promise.resolve().then(forget);
}

/** Returns the getter of a state through which the calls of one client wait for each other. */
export function sharedByCalls<T>(create: () => T): (client: object) => T {
  const states = new WeakMap<object, T>();
  return (client) => {
    keepInRequest(() => states.delete(client));
    return getOrCreate(states, client, create);
  };
}
