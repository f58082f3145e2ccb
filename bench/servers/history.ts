/**
 * The key history of a measured cluster. With the window of `npm start`, pruning would begin after a day, so
 * a measurement of overwrites shortens the window.
 * @module
 */
import { setTimeout as delay } from "node:timers/promises";
import { Admin, type AdminTarget } from "./admin.ts";
import { urlOf } from "./served.ts";

/** The window of `npm start`. */
export const defaultWindowMs: number = 24 * 3_600_000;
export const shortWindowMs = 2_000;
/**
 * The writes before a turn. An idle cluster has lost its versions, and the first sweep begins a quarter of a
 * window after the window has filled again.
 */
export const pruningLeadInMs: number = 1.5 * shortWindowMs;

const pollMs = 100;
const pruningMsMax = 300_000;

/** @throws Error if placement rejects the change */
export async function setWindow(cluster: AdminTarget, windowMs: number, keyspace = "default"): Promise<void> {
  const path = `/v1/admin/keyspaces/${keyspace}`;
  const { status, body } = await new Admin(cluster).send("PATCH", path, { history_ms: windowMs });
  if (status !== 200) throw new Error(`the window was rejected: ${status} ${body}`);
}

/**
 * Waits until no node has versions, so that their pruning does not slow the next turn.
 * @returns the wait in ms. If it is much longer than the window, pruning had fallen behind the writes.
 * @throws Error if versions remain after five minutes
 */
export async function untilPruned(cluster: AdminTarget): Promise<number> {
  const startMs = performance.now();
  while (await hasVersions(cluster)) {
    if (performance.now() - startMs > pruningMsMax) throw new Error("key history is not being pruned");
    await delay(pollMs);
  }
  return performance.now() - startMs;
}

async function hasVersions({ hosts }: AdminTarget): Promise<boolean> {
  for (const host of hosts) {
    const metrics = await (await fetch(`${urlOf(host)}/metrics`)).text();
    const bytes = /^kvorum_history_bytes (\S+)$/m.exec(metrics)?.[1];
    if (bytes === undefined) throw new Error(`${urlOf(host)} does not export kvorum_history_bytes`);
    if (Number(bytes) > 0) return true;
  }
  return false;
}
