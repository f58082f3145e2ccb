/**
 * Derives the nodes of `kvorum host` from its settings. The module does no I/O.
 * @module
 */

import { join } from "node:path";
import { addressText, type HostPort } from "#node/config";
import { coreLabel } from "#proto";
import * as set from "../../args/flags.ts";
import { flagsOf } from "../../args/flags-of.ts";
import { UsageError, type Values } from "../../args/setting.ts";
import type { SupervisedNode } from "../../supervisor/supervisor.ts";
import { nodeOptions } from "../server/server.ts";

const nameLengthMax = 63;
const portMax = 65_535;
/** Only the data directory of a single node has these entries. */
const nodeEntries = ["ballast", "journal", "journaled", "sequence"];

export interface HostNode extends SupervisedNode {
  /** Its listeners, by flag. */
  readonly addresses: readonly (readonly [string, HostPort])[];
}

export interface Machine {
  readonly cores: number;
  /** The names in the data directory. */
  readonly entries: readonly string[];
  /** One of the nodes' directories belongs to a cluster. */
  readonly hasMember?: boolean;
}

/** @throws UsageError that names a missing or conflicting flag */
export function planHost(values: Values, machine: Machine): readonly HostNode[] {
  const { name, dataDir, labels, nodeId, bootstrap, founding } = nodeOptions(values);
  const count = countNodes(values.get(set.hostNodes), machine, dataDir);
  if (`${name}-${count}`.length > nameLengthMax)
    throw new UsageError(`--name: ${name}-${count} is longer than ${nameLengthMax} characters`);
  const common = flagsOf(values, [
    set.cluster,
    set.advertise,
    set.undrain,
    set.permanentExitCode,
    ...set.natsSettings,
    ...set.tlsSettings,
    ...set.serverSettings,
    ...(founding === undefined ? [] : [set.bootstrapExpect, ...set.creationSettings]),
  ]);
  const nodes = Array.from({ length: count }, (_, at): HostNode => {
    const addresses = [set.http, ...set.listenerSettings].flatMap((setting) => {
      const first = values.get(setting);
      // With port 0, each node takes a free port.
      return first === undefined
        ? []
        : [[setting.flag, { ...first, port: first.port && first.port + at }] as const];
    });
    const own = {
      name: `${name}-${at + 1}`,
      data: join(dataDir, `node-${at + 1}`),
      labels: Object.entries({ host: name, ...labels, [coreLabel]: at + 1 })
        .map(([key, value]) => `${key}=${value}`)
        .join(","),
      ...(nodeId === undefined ? {} : { "node-id": String(nodeId + at) }),
      ...Object.fromEntries(addresses.map(([flag, address]) => [flag, addressText(address)])),
    };
    // The first node starts alone, so its probes would not find the cluster of the others (R30).
    const bootstraps = at === 0 && bootstrap !== undefined && machine.hasMember !== true;
    return {
      name: own.name,
      addresses,
      flags: [
        ...Object.entries(own).flatMap(([flag, text]) => [`--${flag}`, text]),
        ...common,
        ...(at === 0 ? flagsOf(values, [set.raiseReplicas]) : []),
      ],
      bootstrapFlags: bootstraps ? flagsOf(values, [set.bootstrap, ...set.creationSettings]) : [],
    };
  });
  checkPorts(nodes);
  return nodes;
}

/** A restart keeps the nodes that have data, even if the number of cores has changed. */
function countNodes(wanted: number | undefined, { cores, entries }: Machine, dataDir: string): number {
  if (entries.some((entry) => nodeEntries.includes(entry)))
    throw new UsageError(
      `--data: ${dataDir} belongs to a single node: run it with kvorum node, and give kvorum host another directory`,
    );
  const existing = Math.max(0, ...entries.map((entry) => Number(/^node-([1-9]\d?)$/.exec(entry)?.[1] ?? 0)));
  if (wanted !== undefined && wanted < existing)
    throw new UsageError(
      `--nodes ${wanted}: ${join(dataDir, `node-${existing}`)} holds a node: decommission and remove that node, and then delete its directory`,
    );
  return wanted ?? (existing > 0 ? existing : Math.min(cores, set.hostNodesMax));
}

function checkPorts(nodes: readonly HostNode[]): void {
  const taken = new Map<string, string>();
  for (const [flag, address] of nodes.flatMap((node) => node.addresses)) {
    const need = `${nodes.length} nodes need ${nodes.length} consecutive ports`;
    if (address.port > portMax) throw new UsageError(`--${flag}: ${need}, up to ${portMax}`);
    const other = address.port === 0 ? undefined : taken.get(addressText(address));
    if (other !== undefined)
      throw new UsageError(`--${flag} and --${other} both use port ${address.port}: ${need} for each`);
    taken.set(addressText(address), flag);
  }
}
