import type { AddressInfo } from "node:net";
import { Archiver, type ArchiverOptions, clusterSource, gzipInThreadPool, serveMetrics } from "#backup";
import { addressText } from "#node/config";
import { errorCode } from "#proto/responses";
import { UsageError } from "../../args/setting.ts";
import type { Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { environmentOf } from "./environment.ts";
import { baseEvery, interval, keep, metrics, withoutTokens } from "./flags.ts";
import { absoluteLocation, flaggedKeyspace } from "./scope.ts";
import { openArchiveStore } from "./store.ts";

const dayMs = 86_400_000;

/** `kvorum backup DEST --follow` */
export const followCluster: Run = async (context) => {
  const { args, values, io } = context;
  await io.limitHeapGrowth?.();
  await io.keepCodeOptimised?.();
  io.useAsLog?.();
  const keepMs = values.get(keep);
  const options: ArchiverOptions = {
    intervalMs: values.get(interval, 500),
    baseEveryMs: values.get(baseEvery, Math.min(dayMs, keepMs ?? dayMs)),
    keepMs,
    keyspace: flaggedKeyspace(context),
    omitsTokens: values.get(withoutTokens, false),
  };
  if (options.intervalMs < 200 || options.intervalMs > 60_000)
    throw new UsageError("--interval: expected a duration from 200ms to 1m");
  if (options.baseEveryMs < 1_000) throw new UsageError("--keep and --base-every: expected at least 1s");
  const { cluster, clock, random, log } = environmentOf(context);
  const { store, keyring } = await openArchiveStore(context, args[0] ?? "", "archiver");
  if (keyring !== undefined) log(`encrypting with the key ${keyring.recipient}`);
  const archiver = new Archiver({
    ...options,
    store,
    location: absoluteLocation(args[0] ?? ""),
    source: clusterSource(cluster, options.intervalMs, options.omitsTokens),
    clock,
    log,
    random,
    compress: gzipInThreadPool,
  });
  const address = values.get(metrics);
  const server =
    address &&
    (await serveMetrics(address, () => archiver.status).catch((error: unknown) => {
      const what = `--metrics: cannot listen on ${addressText(address)}: ${errorCode(error)}`;
      throw new CommandError(exitCodes.failed, what);
    }));
  if (address !== undefined && server !== undefined)
    log(
      `metrics at http://${addressText({ ...address, port: (server.address() as AddressInfo).port })}/metrics`,
    );
  const running = archiver.run();
  io.onStop(() => archiver.stop());
  try {
    await running;
    return exitCodes.ok;
  } finally {
    server?.close();
  }
};
