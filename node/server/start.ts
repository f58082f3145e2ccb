/**
 * Starts a node or router with real dependencies: RocksDB, NATS, the clock and the listeners.
 * @module
 */
import { createServer } from "node:net";
import { ConnectionLimit, serveWhileWaiting, type WaitingState } from "#router/http";
import { type Cancel, type Clock, cryptoRandom, type Logger, realClock, setViolationHandler } from "#runtime";
import {
  Ballast,
  checkFormat,
  closeDespiteDamage,
  createBallast,
  type Engine,
  isDamage,
  measureDataDirectory,
  openDataDirectory,
  openFilesLimit,
  raiseMarginLimits,
  resetDataDirectory,
  StorageError,
} from "#storage";
import type { Wire } from "#transport";
import { type Denial, denialText, isBulkSubject } from "#transport";
import { addressText } from "../config/address.ts";
import type {
  NodeOptions,
  RouterOptions,
  RunningNode,
  RunningServer,
  ServerOptions,
} from "../config/options.ts";
import { PermanentError } from "../config/permanent-error.ts";
import { buildVersion } from "../config/version.ts";
import { damagedText } from "../damage/release.ts";
import { whyNotOwner } from "../identity/identity.ts";
import {
  type AssembledNode,
  type AssembledRouter,
  assembleNode,
  assembleRouter,
  awaitRelease,
  type Release,
} from "../mod.ts";
import { connectionBudget } from "./connection-budget.ts";
import { type Credentials, readCredentials } from "./credentials.ts";
import { runAcrossDamage } from "./damage.ts";
import { handOverLeadersAndClients } from "./hand-over.ts";
import { copyIdentity, readCopiedIdentity } from "./identity-file.ts";
import { Latch } from "./latch.ts";
import { type Listeners, startListeners } from "./listeners.ts";
import { type NatsConnections, openNats } from "./nats.ts";
import { makePrivateDirectory } from "./private-directory.ts";
import { raiseReplicasOnce } from "./raise-replicas.ts";

// The server's bundle has its own copy of `#runtime`, so the command must set the handler through it.
export { isDamage, readCredentials, setViolationHandler };

/**
 * Starts a node.
 * @param onDamaged - the node waits for the others, so a supervisor must not make them wait for it
 * @throws Error with a message for the operator: for example, the join was rejected, the directory is locked,
 *   NATS is unreachable or the HTTP port is in use
 */
export async function startNode(requested: NodeOptions, onDamaged?: () => void): Promise<RunningNode> {
  const { logger, dataDir } = requested;
  // Bad credentials end the start before it has any effect. Later runs read them again, as they may change.
  const read = (): Promise<Credentials> => readCredentials(requested).catch(throwAsPermanent);
  const unused = [await read()];
  const credentials = async (): Promise<Credentials> => unused.pop() ?? (await read());
  const options = { ...requested, http: await reservePort(requested) };
  const servedMax = connectionBudget("node", openFilesLimit(), logger);
  const connections = new ConnectionLimit({ clock: realClock(), logger, servedMax });
  await makePrivateDirectory(dataDir, logger);
  await checkFormat(dataDir).catch(throwStorageError);
  return await runAcrossDamage({
    dataDir,
    logger,
    run: async () => await runNode(options, await credentials(), connections),
    replaceStore: async (reason) => {
      onDamaged?.();
      await replaceStore(options, await credentials(), connections, reason);
    },
  });
}

async function runNode(
  options: NodeOptions,
  credentials: Credentials,
  connections: ConnectionLimit,
): Promise<RunningNode> {
  const { logger, dataDir, memoryBytes, http, name } = options;
  const clock = realClock();
  const damage = new Latch();
  const onDamage = (reason: string): void => damage.raise(new StorageError("damaged", reason));
  const marginLimits = await raiseMarginLimits(dataDir, logger);
  let host: AssembledNode["host"] | undefined;
  const countReplicas = (): number => host?.size.groups ?? 0;
  const storeOptions = { logger, clock, memoryBytes, countReplicas, marginLimits, onDamage };
  const engine = await openDataDirectory(dataDir, storeOptions).catch(throwStorageError);
  const ballast = new Ballast(dataDir, logger, memoryBytes);
  // The process survives an uncaught error of a damaged store, but the interrupted work never ends (R117).
  let withdraw = (): void => {};
  const closeStorage = async (): Promise<void> => {
    process.off("uncaughtExceptionMonitor", withdraw);
    await Promise.all([closeDespiteDamage(engine), ballast.close()]);
  };
  const closers: Closer[] = [closeStorage];
  try {
    await copyIdentity(dataDir, engine, logger);
    await createBallast(dataDir, { logger });
    let state: WaitingState = { why: "the node is starting" };
    const onWaiting = (why: string, missingFounders?: number): void => {
      state = { why, missingFounders };
    };
    const freePort =
      options.founding === undefined
        ? undefined
        : await serveState(options, credentials, connections, () => state);
    if (freePort !== undefined) closers.unshift(freePort);
    const denied = new Latch();
    const { wires, selector, natsDenial, isCutOff } = await connectTo(options, name, denied, {
      hasBulkWire: true,
    });
    closers.unshift(...wires.map((wire) => () => wire.close()));
    const fatal = new Latch();
    damage.listen(denied.raise);
    const node = await untilJoined<AssembledNode>(denied, (resolve, reject) => {
      // A node that finds damage while it opens its replicas arrives after the rejection.
      const onNode = (started: AssembledNode): void => {
        closers.unshift(() => new Promise((stopped) => started.stop({ handOver: false }, stopped)));
        resolve(started);
      };
      return assemble(
        options,
        { http, engine, ballast, wires, natsDenial, clock, fatal, onWaiting },
        onNode,
        reject,
      );
    });
    host = node.host;
    withdraw = () => node.withdraw();
    damage.listen(({ message }) => {
      process.on("uncaughtExceptionMonitor", withdraw);
      node.noteDamage(message);
    });
    await copyIdentity(dataDir, engine, logger);
    await freePort?.();
    const backend = { kind: "node", name, node, memoryBytes, selector, natsDenial, isCutOff } as const;
    const listeners = await startListeners(options, credentials, backend, connections);
    const { router, services } = node;
    const cancelRaise =
      options.raisesReplicas === true
        ? raiseReplicasOnce({ router, services, dataDir, clock, logger })
        : () => {};
    return running(listeners, node, closeStorage, wires, fatal, cancelRaise);
  } catch (error) {
    await closeAll(closers, logger);
    throw error;
  }
}

/** Waits until placement releases the damaged store, and then replaces it (R105). */
async function replaceStore(
  options: NodeOptions,
  credentials: Credentials,
  connections: ConnectionLimit,
  reason: string,
): Promise<void> {
  const { logger, dataDir, nodeId } = options;
  const giveUp = (why: string): PermanentError =>
    new PermanentError(`${damagedText(why)}; replace the node, on an empty directory (${reason})`);
  const identity = await readCopiedIdentity(dataDir);
  if (identity === undefined) throw giveUp(`${dataDir} does not say which node it holds`);
  const mismatch = whyNotOwner(identity, options);
  if (mismatch !== undefined) throw new PermanentError(mismatch);
  let why = damagedText();
  const onWaiting = (text: string): void => {
    why = text;
  };
  const closers = [await serveState(options, credentials, connections, () => ({ why }))];
  try {
    const denied = new Latch();
    const [wire] = (await connectTo(options, options.name, denied)).wires;
    closers.unshift(() => wire.close());
    const clock = realClock();
    const parts = { identity, reason, nodeId, wire, clock, random: cryptoRandom(), logger, onWaiting };
    const release = await untilJoined<Release>(denied, (resolve) => awaitRelease(parts, resolve));
    if (!release.ok) throw giveUp(release.rejection);
    logger.info({ dataDir }, "no group needs the damaged store; replacing it");
    await resetDataDirectory(dataDir, { logger, clock }, release.fill);
  } finally {
    await closeAll(closers, logger);
  }
}

function serveState(
  { name, hosts, corsOrigins, http }: NodeOptions,
  credentials: Credentials,
  connections: ConnectionLimit,
  state: () => WaitingState,
): Promise<Closer> {
  return serveWhileWaiting({
    ...credentials,
    name,
    hosts,
    corsOrigins,
    http,
    connections,
    random: cryptoRandom(),
    state,
  });
}

/**
 * Starts a stateless router.
 * @throws Error as `startNode`
 */
export async function startRouter(options: RouterOptions): Promise<RunningServer> {
  const { logger, cluster, name } = options;
  const clock = realClock();
  const credentials = await readCredentials(options).catch(throwAsPermanent);
  const http = await reservePort(options);
  const servedMax = connectionBudget("router", openFilesLimit(), logger);
  const connections = new ConnectionLimit({ clock, logger, servedMax });
  const denied = new Latch();
  const { wires, selector, natsDenial, isCutOff } = await connectTo(options, "router", denied);
  const [wire] = wires;
  const closers: Closer[] = [() => wire.close()];
  const fatal = new Latch();
  try {
    const router = await untilJoined<AssembledRouter>(denied, (resolve) => {
      const named = name === undefined ? {} : { name };
      const dependencies = { wire, clock, random: cryptoRandom(), logger, onFatal: fatal.raise };
      return assembleRouter({ cluster, ...named, ...dependencies, ...limitsOf(options) }, resolve);
    });
    closers.unshift(() => new Promise((resolve) => router.stop(resolve)));
    const backend = {
      kind: "router",
      name: name ?? "router",
      router,
      selector,
      natsDenial,
      isCutOff,
    } as const;
    const listeners = await startListeners({ ...options, http }, credentials, backend, connections);
    return {
      httpUrl: listeners.url,
      ready: () => router.ready(),
      reload: () => listeners.reload(),
      stop: async () => {
        await listeners.close();
        await closeAll(closers, logger);
      },
      onFatal: (handler) => fatal.listen(handler),
    };
  } catch (error) {
    await closeAll(closers, logger);
    throw error;
  }
}

function throwAsPermanent(error: Error): never {
  throw new PermanentError(error.message, { cause: error });
}

/** A lock, a full disk and an I/O error can end without an operator. */
function throwStorageError(error: Error): never {
  const isPermanent =
    StorageError.is(error, "unknown_format") || StorageError.is(error, "truncated_recovery");
  if (isPermanent) throwAsPermanent(error);
  throw error;
}

type Closer = () => Promise<void>;

async function closeAll(closers: readonly Closer[], logger: Logger): Promise<void> {
  for (const close of closers) {
    try {
      await close();
    } catch (err) {
      logger.warn({ err }, "failed to close a resource");
    }
  }
}

/**
 * Checks that the HTTP address is free, and resolves port 0. A node advertises the address when it joins,
 * before it listens.
 */
async function reservePort({ http }: ServerOptions): Promise<{ host: string; port: number }> {
  const server = createServer();
  return await new Promise((resolve, reject) => {
    server.once("error", (error: NodeJS.ErrnoException) => {
      const why = error.code === "EADDRINUSE" ? "is in use" : `cannot be used: ${error.message}`;
      reject(new Error(`the HTTP address ${addressText(http)} ${why}`));
    });
    server.listen(http.port, http.host, () => {
      const address = server.address();
      const port = typeof address === "object" && address !== null ? address.port : http.port;
      server.close(() => resolve({ host: http.host, port }));
    });
  });
}

function connectTo(
  options: ServerOptions,
  name: string,
  denied: Latch,
  { hasBulkWire = false } = {},
): Promise<NatsConnections> {
  const onDenied = (denial: Denial): void => {
    // A node can serve without the bulk lane, and reports that denial instead.
    if (!isBulkSubject(denial.subject))
      denied.raise(new Error(`${deniedText} (it denies ${denialText(denial)})`));
  };
  return openNats(options, { name, hasBulkWire, clock: realClock(), onDenied });
}

const deniedText =
  "NATS restricts this login to another node ID or router name: pass it as --node-id, or as the router's --name";

/**
 * Waits until the server has joined. Fails if NATS denies it permission, because it would otherwise wait
 * forever.
 * @param begin - starts joining, and returns a function that cancels it
 */
function untilJoined<T>(
  denied: Latch,
  begin: (resolve: (entered: T) => void, reject: (error: Error) => void) => () => void,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const cancel = begin(resolve, reject);
    denied.listen((error) => {
      cancel();
      reject(error);
    });
  });
}

function limitsOf(options: ServerOptions): { transportLimits: { natsMaxPendingBytes: number } } {
  return { transportLimits: { natsMaxPendingBytes: options.natsMaxPendingBytes } };
}

interface NodeParts {
  readonly http: { readonly host: string; readonly port: number };
  readonly engine: Engine;
  readonly ballast: Ballast;
  readonly wires: NatsConnections["wires"];
  readonly natsDenial: NatsConnections["natsDenial"];
  readonly clock: Clock;
  readonly fatal: Latch;
  readonly onWaiting: (why: string, missingFounders?: number) => void;
}

function assemble(
  options: NodeOptions,
  { http, engine, ballast, wires: [wire, bulkWire], natsDenial, clock, fatal, onWaiting }: NodeParts,
  resolve: (node: AssembledNode) => void,
  reject: (error: Error) => void,
): () => void {
  const { name, cluster, labels, nodeId, bootstrap, founding, logger } = options;
  return assembleNode(
    {
      name,
      cluster,
      http: addressText({ ...http, host: options.advertise ?? http.host }),
      undrain: options.undrain ?? false,
      labels,
      ...(nodeId === undefined ? {} : { nodeId }),
      ...(bootstrap === undefined ? {} : { bootstrap }),
      ...(founding === undefined ? {} : { founding }),
      onWaiting,
      engine,
      cpu: options.cpu,
      natsDenial,
      disk: { measure: (done) => void measureDataDirectory(options.dataDir).then(done), ballast },
      wire,
      ...(bulkWire === undefined ? {} : { bulkWire }),
      clock,
      random: cryptoRandom(),
      logger,
      ...limitsOf(options),
      pid: process.pid,
      version: buildVersion(),
      onFatal: fatal.raise,
    },
    (result) => {
      if (result.ok) resolve(result.node);
      else reject(result.isPermanent ? new PermanentError(result.rejection) : new Error(result.rejection));
    },
  );
}

function running(
  listeners: Listeners,
  node: AssembledNode,
  closeStorage: Closer,
  wires: readonly Wire[],
  fatal: Latch,
  cancelRaise: Cancel,
): RunningNode {
  return {
    nodeId: node.nodeId,
    httpUrl: listeners.url,
    ready: () => node.ready(),
    reload: () => listeners.reload(),
    stop: async ({ handOver }) => {
      cancelRaise();
      // Transfer leadership while requests can still be routed, and close the listeners after that.
      const parts = { node, clock: realClock(), servedRequests: listeners.servedRequests };
      if (handOver) await new Promise<void>((resolve) => handOverLeadersAndClients(parts, resolve));
      await listeners.close();
      await new Promise<void>((resolve) => node.stop({ handOver: false }, resolve));
      for (const wire of wires) await wire.close();
      await closeStorage();
    },
    onFatal: (handler) => fatal.listen(handler),
  };
}
