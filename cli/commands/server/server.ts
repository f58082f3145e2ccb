/**
 * `kvorum node` and `kvorum router`: turns settings into options, and runs the server.
 * @module
 */

import { flushCompileCache } from "node:module";
import { Socket } from "node:net";
import { resolve as resolvePath } from "node:path";
import type {
  BootstrapOptions,
  NodeOptions,
  RouterOptions,
  RunningServer,
  ServerOptions,
} from "#node/config";
import { firstHistory } from "#node/config";
import { realClock } from "#runtime";
import * as set from "../../args/flags.ts";
import { layoutOf } from "../../args/layout.ts";
import type { Setting } from "../../args/setting.ts";
import { isLoopback, pair, UsageError, type Values } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { keepCodeOptimised } from "../../machine/compiler.ts";
import { processCpu } from "../../machine/cpu.ts";
import { sizeHeapForServer } from "../../machine/heap.ts";
import { defaultMemoryBytes, machineMemory } from "../../machine/memory.ts";
import { loadServer, type Server } from "./bundle.ts";
import { serveUntilStopped } from "./lifecycle.ts";
import { stderrLogger } from "./logger.ts";
import { natsAccess } from "./nats-access.ts";

/**
 * Internal: the file descriptor of the pipe through which a supervisor stops its nodes, and learns that they
 * started.
 */
const stopFdVariable = "KVORUM_STOP_FD";

const natsMaxPendingBytes = 64 * 2 ** 20;

/** `kvorum node` */
export const node: Run = (context) => {
  const options = nodeOptions(context.values);
  if (context.values.get(set.checkConfig, false)) return checkFiles(options);
  // RocksDB creates its files itself, and an existing data directory may be open to other users.
  process.umask(0o077);
  return serve(context, options, ({ startNode }, announce) => startNode(options, announce));
};

/** @throws CommandError if a file would keep the server from starting */
async function checkFiles(options: ServerOptions): Promise<number> {
  const { readCredentials } = await loadServer();
  await readCredentials(options).catch(({ message }: Error) => {
    throw new CommandError(exitCodes.failed, message);
  });
  return exitCodes.ok;
}

/** `kvorum router` */
export const router: Run = (context) => {
  const options = routerOptions(context.values);
  return serve(context, options, ({ startRouter }) => startRouter(options));
};

/** @throws UsageError that names a missing or conflicting flag */
export function nodeOptions(values: Values): NodeOptions {
  const creation = creationOptions(values);
  const name = required(values, set.name);
  const nodeId = values.get(set.nodeId);
  if (creation.bootstrap !== undefined && nodeId !== undefined && nodeId !== 1)
    throw new UsageError("--bootstrap creates node 1: omit --node-id");
  const server = serverOptions(values, { node: name });
  const advertise = values.get(set.advertise);
  return {
    ...server,
    ...(advertise === undefined ? {} : { advertise, hosts: [...server.hosts, advertise] }),
    name,
    undrain: values.get(set.undrain, false),
    ...(values.get(set.raiseReplicas, false) ? { raisesReplicas: true } : {}),
    cpu: processCpu(),
    dataDir: resolvePath(required(values, set.nodeData)),
    memoryBytes: values.get(set.memory) ?? defaultMemoryBytes(machineMemory()),
    labels: values.get(set.labels, {}),
    ...(nodeId === undefined ? {} : { nodeId }),
    ...creation,
  };
}

/** @throws UsageError that names a missing or conflicting flag */
export function routerOptions(values: Values): RouterOptions {
  const name = values.get(set.routerName);
  const options = serverOptions(values, { router: name ?? true });
  return name === undefined ? options : { ...options, name };
}

function serverOptions(values: Values, logFields: object): ServerOptions {
  const http = required(values, set.http);
  const consulHttp = values.get(set.consulHttp);
  const redis = values.get(set.redis);
  const insecure = values.get(set.insecure, false);
  const tokenFile = values.get(set.tokenFile);
  const tls = tlsFiles(values);
  const checksClients = tokenFile !== undefined || tls?.clientCaFile !== undefined;
  for (const [flag, address] of Object.entries({ http, "consul-http": consulHttp, redis })) {
    if (address === undefined || isLoopback(address.host) || checksClients || insecure) continue;
    throw new UsageError(
      `--${flag} ${address.host}: on a non-loopback address, anyone could read and write: pass --token-file or --insecure`,
    );
  }
  return {
    cluster: required(values, set.cluster),
    natsUrls: required(values, set.nats),
    ...natsPreferences(values),
    natsAccess: natsAccess(values, checksClients),
    http,
    ...(redis === undefined ? {} : { redis }),
    ...(values.get(set.redisScripts) === "off" ? { rejectsScripts: true } : {}),
    corsOrigins: values.get(set.corsOrigin, []),
    hosts: values.get(set.host, []),
    ...(tokenFile === undefined ? {} : { tokenFile: resolvePath(tokenFile) }),
    ...(tls === undefined ? {} : { tls }),
    ...(values.get(set.watchCredentials, false) ? { watchesCredentials: true } : {}),
    insecure,
    hasStrictForms: values.get(set.compat) === "seeds-strict",
    ...(consulHttp === undefined ? {} : { consulHttp }),
    consulDatacenter: values.get(set.consulDatacenter),
    natsMaxPendingBytes: values.get(set.natsMaxPending, natsMaxPendingBytes),
    slowRequestMs: values.get(set.slowRequest, 500),
    logger: stderrLogger({
      level: values.get(set.logLevel, "info"),
      pretty: values.get(set.logPretty, false),
      fields: logFields,
    }),
  };
}

function natsPreferences(values: Values): Pick<ServerOptions, "natsPreferences"> {
  const preferences = values.get(set.natsPrefer);
  if (preferences === undefined) return {};
  const servers = required(values, set.nats);
  // Only the first is checked, so that removing another host from --nats does not keep a node from starting.
  const [first = ""] = preferences;
  if (!first.includes("=") && !servers.includes(first))
    throw new UsageError(`--${set.natsPrefer.flag}: ${first} is not one of the URLs of --${set.nats.flag}`);
  return { natsPreferences: preferences };
}

function tlsFiles(values: Values): ServerOptions["tls"] {
  const own = pair(values, set.tlsCert, set.tlsKey);
  const clientCa = values.get(set.tlsClientCa);
  if (own === undefined) {
    if (clientCa !== undefined) throw new UsageError(`--${set.tlsClientCa.flag} needs --${set.tlsCert.flag}`);
    return undefined;
  }
  const [certFile, keyFile] = own.map((file) => resolvePath(file)) as [string, string];
  return { certFile, keyFile, ...(clientCa === undefined ? {} : { clientCaFile: resolvePath(clientCa) }) };
}

/** How the node may create its cluster. */
function creationOptions(values: Values): Pick<NodeOptions, "bootstrap" | "founding"> {
  const expect = values.get(set.bootstrapExpect);
  const spec: BootstrapOptions = {
    ...layoutOf(values),
    replicas: values.get(set.replicas, 3),
    ...firstHistory({
      historyMs: values.get(set.bootstrapHistory),
      prefersHistory: values.get(set.preferHistory),
    }),
    ...(values.get(set.startClosed, false) ? { isClosed: true } : {}),
  };
  if (values.get(set.bootstrap, false)) {
    if (expect !== undefined)
      throw new UsageError("--bootstrap-expect replaces --bootstrap: pass only one of them");
    return { bootstrap: spec };
  }
  if (expect !== undefined) return { founding: { ...spec, expect } };
  for (const setting of set.creationSettings) {
    // A file or a variable may be shared with the first node. A flag would be silently ignored.
    if (values.source(setting) === "flag")
      throw new UsageError(`--${setting.flag} needs --bootstrap or --bootstrap-expect`);
  }
  return {};
}

function required<T>(values: Values, setting: Setting<T>): T {
  const value = values.get(setting);
  if (value === undefined) throw new UsageError(`--${setting.flag} is required: ${setting.help}`);
  return value;
}

function serve(
  context: Context,
  options: ServerOptions & { readonly memoryBytes?: number },
  start: (server: Server, announce: () => void) => Promise<RunningServer>,
): Promise<number> {
  const { environment, io } = context;
  const { logger } = options;
  io.useAsLog?.();
  const clock = realClock();
  // The state after such an error is unknown: exit, and let the next start recover from the disk (R8, R108).
  const abort = (error: unknown, what: string): never => {
    logger.error({ err: error }, what);
    io.err(`kvorum: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exit(1);
  };
  let server: Server | undefined;
  for (const event of ["uncaughtException", "unhandledRejection"]) {
    process.on(event, (error: unknown) => {
      // A store reports its damage itself, and the node then stops its replicas (R104).
      if (server?.isDamage(error) !== true) abort(error, event);
    });
  }
  const fd = Number(environment[stopFdVariable] ?? Number.NaN);
  const pipe = Number.isInteger(fd) ? new Socket({ fd, readable: true, writable: true }) : undefined;
  return serveUntilStopped({
    start: async () => {
      server = await loadServer();
      server.setViolationHandler((error) => abort(error, "an assertion failed; stopping"));
      // Node would otherwise write the cache at the exit, after the server has changed V8's flags.
      flushCompileCache();
      // After the change of a flag, V8 rejects all code caches, including those of Node's own modules.
      sizeHeapForServer(options.memoryBytes);
      keepCodeOptimised();
      const announce = (): void => void pipe?.write("started\n");
      const running = await start(server, announce);
      announce();
      return running;
    },
    signals: process,
    ...(pipe === undefined ? {} : { stopPipe: pipe }),
    clock,
    logger,
    permanentExitCode: context.values.get(set.permanentExitCode),
    exitNow: (code) => process.exit(code),
    printError: (line) => io.err(`${line}\n`),
  });
}
