import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { parseTokenLines, tokenComment } from "#proto";
import { decodeText } from "#runtime/text";
import { startNatsServer } from "#transport";
import { type Action, withActions } from "../../args/actions.ts";
import * as set from "../../args/flags.ts";
import { flagsOf } from "../../args/flags-of.ts";
import { layoutOf } from "../../args/layout.ts";
import { type Source, UsageError, type Values } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { exitCodes } from "../../exit-codes.ts";
import { addDevNode } from "../../supervisor/dev/add.ts";
import { type DevOptions, runDev } from "../../supervisor/dev/cluster.ts";

const defaultDataDir = "data";

const start: Run = ({ values, passed, environment, io }) => {
  const options = devOptions(values, passed);
  io.useAsLog?.();
  // With a program to run, stdout is reserved for its output.
  return supervise(options, environment, passed.length > 0 ? io.err : io.out);
};

const add: Action = {
  flags: [set.devData, set.config],
  run: async ({ values, passed, io }) => {
    if (passed.length > 0) throw new UsageError("dev add: takes no program");
    const { name, url } = await addDevNode(resolve(values.get(set.devData, defaultDataDir)));
    io.out(`added ${name} at ${url}\n`);
    return exitCodes.ok;
  },
};

/** `kvorum dev [add]` */
export const dev: Run = (context) => {
  const flags = context.commands.find(({ name }) => name === "dev")?.settings ?? [];
  return withActions("dev", flags, { flags, run: start }, { add })(context);
};

/**
 * Runs the cluster until it is stopped.
 * @throws DevFailure if it cannot start
 */
export function supervise(
  options: DevOptions,
  environment: Context["environment"],
  print: (text: string) => void,
): Promise<number> {
  return runDev(options, {
    kvorum: [process.execPath, ...process.execArgv, process.argv[1] ?? ""],
    environment,
    signals: process,
    startNats: startNatsServer,
    print: (line) => print(`${line}\n`),
    exitNow: (code) => process.exit(code),
  });
}

/** @throws UsageError for conflicting flags */
export function devOptions(values: Values, command: readonly string[]): DevOptions {
  const dataDir = dataDirOf(values);
  const memoryBytes = values.get(set.memory);
  const tokenFile = values.get(set.tokenFile);
  const token = tokenFile === undefined ? undefined : adminToken(tokenFile);
  return {
    spec: {
      nodes: values.get(set.nodes),
      shards: values.get(set.shards),
      replicas: values.get(set.devReplicas),
      partition: values.get(set.partition),
      layout: layoutOf(values),
      historyMs: values.get(set.bootstrapHistory),
      isClosed: values.get(set.startClosed, false),
      httpPort: values.get(set.httpPort, 7401),
      natsPort: values.get(set.natsPort, 7422),
    },
    ...(dataDir === undefined ? {} : { dataDir }),
    fresh: values.get(set.fresh, false),
    restart: values.get(set.restart, true),
    command,
    ...(memoryBytes === undefined ? {} : { memoryBytes }),
    historyFlags: flagsOf(values, [set.bootstrapHistory, set.preferHistory]),
    nodeFlags: flagsOf(values, set.serverSettings),
    firstNodeFlags: flagsOf(values, set.listenerSettings),
    ...(token === undefined ? {} : { token }),
  };
}

const precedence: Readonly<Record<Source, number>> = { flag: 3, environment: 2, file: 1, default: 0 };

/** If both `--data` and `--ephemeral` are set, the source with the higher precedence wins. */
function dataDirOf(values: Values): string | undefined {
  const data = values.get(set.devData);
  if (!values.get(set.ephemeral, false)) return data ?? defaultDataDir;
  const dataRank = precedence[values.source(set.devData)];
  const ephemeralRank = precedence[values.source(set.ephemeral)];
  if (data !== undefined && dataRank === ephemeralRank)
    throw new UsageError("--data and --ephemeral are mutually exclusive");
  return dataRank > ephemeralRank ? data : undefined;
}

/** Finds an unrestricted admin token, for the readiness checks. */
function adminToken(path: string): string {
  let text: string;
  try {
    text = decodeText(path, readFileSync(path), tokenComment);
  } catch (error) {
    throw new UsageError(`--token-file: ${error instanceof Error ? error.message : String(error)}`);
  }
  const lines = parseTokenLines(text);
  if (typeof lines === "string") throw new UsageError(`--token-file ${path}: ${lines}`);
  const admin = lines.find(({ level, keyspace }) => level === "admin" && keyspace === undefined)?.token;
  if (admin === undefined)
    throw new UsageError(
      `--token-file ${path}: kvorum dev needs an admin token that is not restricted to a keyspace or prefix`,
    );
  return admin;
}
