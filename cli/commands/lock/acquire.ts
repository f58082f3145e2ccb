import { hostname } from "node:os";
import type { Lock } from "#client";
import { bytes, KvorumError, lockWithGrace } from "#client/internal";
import { commandErrorOf, openClient, openLastingClient } from "../../api/client.ts";
import { timeout } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { plainText } from "../../output/values.ts";
import { defaultKillAfterMs, killAfter, maxWait, ttl } from "./flags.ts";

/** The default of `--ttl`. It leaves time for a renewal after a failover. */
const defaultTtlMs = 15_000;
/** The client's minimum, checked here before any request. */
const ttlMsMin = 3_000;
/** The delay after an attempt that an outage has ended. */
const pauseMs = 500;

/**
 * Acquires the lock within `--max-wait`. The first request has the retries of every command, so that a wrong
 * URL or certificate fails at once. All later ones, including the renewals, outlast an outage.
 * @throws CommandError, UsageError
 */
export async function acquire(context: Context, name: string): Promise<Lock> {
  const { values, io } = context;
  const ttlMs = values.get(ttl, defaultTtlMs);
  if (ttlMs < ttlMsMin) throw new UsageError(`--ttl: expected at least ${ttlMsMin / 1000}s, got ${ttlMs}ms`);
  const waitMs = values.get(maxWait) ?? values.get(timeout, Number.POSITIVE_INFINITY);
  const endMs = io.nowMs() + waitMs;
  const isTaken = await isHeld(context, name);
  if (isTaken && waitMs > 0 && io.errIsTerminal) io.err(`waiting for the lock ${plainText(name)}\n`);
  const client = openLastingClient(context);
  const value = `${hostname()}:${process.pid}`;
  // The key must outlast a command that ignores SIGTERM.
  const graceMs = values.get(killAfter, defaultKillAfterMs);
  for (let hasReported = false; ; hasReported = true) {
    try {
      const wait = Math.max(0, Math.ceil(endMs - io.nowMs()));
      return await lockWithGrace(client, name, { ttl: ttlMs, wait, value }, graceMs);
    } catch (error) {
      if (!KvorumError.is(error) || !error.retryable) throw commandErrorOf(error);
      if (error.code === "conflict")
        throw new CommandError(exitCodes.condition, `${plainText(name)}: ${error.message}`);
      if (io.nowMs() >= endMs) throw new CommandError(exitCodes.unavailable, error.message);
      if (!hasReported) io.err(`kvorum: ${error.message}; still waiting for the lock\n`);
      await io.sleep(pauseMs);
    }
  }
}

/** @throws CommandError, UsageError */
async function isHeld(context: Context, name: string): Promise<boolean> {
  try {
    return (await openClient(context).at("", bytes).get(name)) !== null;
  } catch (error) {
    throw commandErrorOf(error);
  }
}
