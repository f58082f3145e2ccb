import { randomBytes } from "node:crypto";
import type { AddressInfo } from "node:net";
import { addressText } from "#node/config";
import { keyspace } from "../../../../args/flags.ts";
import { UsageError } from "../../../../args/setting.ts";
import type { Run } from "../../../../command.ts";
import { exitCodes } from "../../../../exit-codes.ts";
import { baseEvery, interval, keep, metrics } from "../../flags.ts";
import { openStore } from "../open-store.ts";
import type { FollowOptions } from "./appender.ts";
import { Follower } from "./follower.ts";
import { serveMetrics } from "./metrics-server.ts";
import type { Timers } from "./retries.ts";
import { clusterSource } from "./source.ts";

const dayMs = 86_400_000;

/** Unlike those of `realClock`, these timers keep the process alive. */
const clock: Timers = {
  nowMs: () => performance.now(),
  wallMicros: () => Date.now() * 1_000,
  after(delayMs, run) {
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  },
};

/** `kvorum backup DEST --follow` */
export const followCluster: Run = async (context) => {
  const { args, values, environment, io } = context;
  await io.limitHeapGrowth?.();
  const keepMs = values.get(keep);
  const options: FollowOptions = {
    intervalMs: values.get(interval, 500),
    baseEveryMs: values.get(baseEvery, Math.min(dayMs, keepMs ?? dayMs)),
    keepMs,
    keyspace: values.get(keyspace),
  };
  if (options.intervalMs < 200 || options.intervalMs > 60_000)
    throw new UsageError("--interval: expected a duration from 200ms to 1m");
  if (options.baseEveryMs < 1_000) throw new UsageError("--keep and --base-every: expected at least 1s");
  const log = (text: string): void => io.err(`kvorum: ${text}\n`);
  const follower = new Follower({
    ...options,
    store: await openStore(args[0] ?? "", environment),
    source: clusterSource(context, Math.min(Math.ceil(options.intervalMs / 2), 5_000)),
    clock,
    log,
    nonce: (bytes) => randomBytes(bytes).toString("hex"),
  });
  const address = values.get(metrics);
  const server = address && (await serveMetrics(address, options.intervalMs, () => follower.status));
  if (address !== undefined && server !== undefined)
    log(
      `metrics at http://${addressText({ ...address, port: (server.address() as AddressInfo).port })}/metrics`,
    );
  const running = follower.run();
  io.onStop(() => follower.stop());
  try {
    await running;
    return exitCodes.ok;
  } finally {
    server?.close();
  }
};
