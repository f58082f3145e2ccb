import { type Clock, cryptoRandom } from "#runtime";
import { type Denial, MovableWire, NatsDialer, PermissionCheck, ServerSelector, type Wire } from "#transport";
import type { ServerOptions } from "../config/options.ts";

/** How long start-up retries the first connection to NATS. */
const connectTimeoutMs = 30_000;

/** The NATS connections of a process. */
export interface NatsConnections {
  /** The wire for messages, and on a node another one for snapshots. Closing them ends the selector. */
  readonly wires: readonly [Wire, ...Wire[]];
  readonly selector: ServerSelector;
  /** Describes the subjects that NATS denies at present, if any. */
  readonly natsDenial: () => string | undefined;
  /** Whether those denials leave the process no way to exchange messages. */
  readonly isCutOff: () => boolean;
}

interface Client {
  readonly name: string;
  readonly hasBulkWire: boolean;
  readonly clock: Clock;
  readonly onDenied: (denial: Denial) => void;
}

/**
 * Connects to the preferred server or any other, and keeps the connections on the best one (R109).
 * @throws Error with a message for the operator
 */
export async function openNats(
  { cluster, natsUrls: servers, natsPreferences: preferences = [], natsAccess, logger }: ServerOptions,
  { name, hasBulkWire, clock, onDenied: notify }: Client,
): Promise<NatsConnections> {
  const permissions = new PermissionCheck(clock);
  let wire: MovableWire | undefined;
  const onDenied = (denial: Denial): void => {
    permissions.record(denial, wire);
    notify(denial);
  };
  const shared = { servers, ...natsAccess, logger, timeoutMs: connectTimeoutMs, onDenied };
  const dialers = {
    main: new NatsDialer({ ...shared, name }),
    bulk: new NatsDialer({ ...shared, name: `${name}-bulk` }),
  };
  const preferred = preferences.find((preference) => servers.includes(preference));
  wire = new MovableWire(await dialers.main.connect(preferred), clock);
  const bulkWire = hasBulkWire ? new MovableWire(await dialers.bulk.connect(wire.server), clock) : undefined;
  const selector = new ServerSelector({
    clusterName: cluster,
    servers,
    preferences,
    wire,
    bulkWire,
    dial: (server, lane, done) => void dialers[lane].tryServer(server).then(done),
    clock,
    random: cryptoRandom(),
    logger,
  });
  if (bulkWire !== undefined) permissions.probe(bulkWire, cluster);
  return {
    wires: bulkWire === undefined ? [wire] : [wire, bulkWire],
    selector,
    natsDenial: permissions.describe,
    isCutOff: permissions.isCutOff,
  };
}
