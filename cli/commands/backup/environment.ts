/**
 * The real dependencies of `backup/`, and the translation between its errors and the command's.
 * @module
 */
import {
  type Api,
  BackupError,
  type Cluster,
  ClusterError,
  type Environment,
  realTemporaryFiles,
  type Timers,
} from "#backup";
import type { Failure } from "#proto/responses";
import { cryptoRandom, TextError } from "#runtime";
import { openApi } from "../../api/api.ts";
import { defaultUrls } from "../../api/caller.ts";
import { RequestError } from "../../api/request.ts";
import { serverTimeMicros } from "../../api/server-time.ts";
import { withSnapshot } from "../../api/snapshots.ts";
import { url } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";

const failures: readonly Failure[] = ["failed", "usage", "notFound", "condition", "unavailable", "unknown"];

export function environmentOf(context: Pick<Context, "values" | "io">): Environment {
  const { io } = context;
  // Unlike those of `realClock`, these timers keep the process alive.
  const clock: Timers = {
    nowMs: () => io.nowMs(),
    wallMicros: () => Date.now() * 1_000,
    after(delayMs, run) {
      const timer = setTimeout(run, Math.max(0, delayMs));
      return () => clearTimeout(timer);
    },
  };
  return {
    cluster: clusterOf(context),
    clock,
    random: cryptoRandom(),
    temporary: realTemporaryFiles,
    sleep: (ms) => io.sleep(ms),
    log: (text) => io.err(`kvorum: ${text}\n`),
    onStop: (run) => io.onStop(run),
  };
}

function clusterOf(context: Pick<Context, "values" | "io">): Cluster {
  return {
    open(rotation = 0) {
      const urls = context.values.get(url, defaultUrls);
      const first = rotation % urls.length;
      return translated(openApi(context, [...urls.slice(first), ...urls.slice(0, first)]));
    },
    nowMicros: () => serverTimeMicros(openApi(context)).catch(rethrow),
    isRecoveryOf: async (cluster, earlier) => (await import("#transport")).supersedes(cluster, earlier),
    withSnapshot: (keyspaces, use) => withSnapshot(context, { keyspaces }, use).catch(rethrow),
  };
}

/** The same requests, with the errors of `backup/`. */
export function translated(api: Api): Api {
  async function* stream(lines: AsyncIterable<readonly string[]>): AsyncIterable<readonly string[]> {
    try {
      yield* lines;
    } catch (error) {
      rethrow(error);
    }
  }
  return {
    call: (request) => api.call(request).catch(rethrow),
    json: (request) => api.json(request).catch(rethrow),
    lines: (request, endless) => api.lines(request, endless).then(stream, rethrow),
  };
}

/** A UsageError, such as for an unreadable certificate, stays what it is, so that no job retries it. */
export function rethrow(error: unknown): never {
  if (!(error instanceof CommandError)) throw error;
  const kind = failures.find((one) => exitCodes[one] === error.exitCode) ?? "failed";
  if (error instanceof RequestError) throw new ClusterError(kind, error.message, error.problem);
  throw new BackupError(kind, error.message);
}

/** Adds to an expected error what was written before it. Other errors are returned unchanged. */
export function withProgress(error: unknown, progress: string): unknown {
  if (!(error instanceof Error)) return error;
  const message = `${error.message}\n  ${progress}`;
  if (error instanceof BackupError) return new CommandError(exitCodes[error.kind], message);
  if (error instanceof CommandError) return new CommandError(error.exitCode, message);
  if (error instanceof UsageError) return new CommandError(exitCodes.usage, message);
  return error instanceof TextError ? new CommandError(exitCodes.failed, message) : error;
}
