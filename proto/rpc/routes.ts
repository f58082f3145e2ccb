import { encode, FieldReader } from "../codec/msgpack.ts";
import type { ClusterId, GroupId, NodeId } from "../ids.ts";
import {
  descriptorFields,
  type KeyspaceDescriptor,
  keyspaceFields,
  readDescriptor,
  readKeyspace,
  type ShardDescriptor,
} from "../keys/shards.ts";

/**
 * The RPC method that fetches the route table from any node: a `RouteRequest` returns a `RoutePage`. An older
 * build sends an empty request and gets the whole table. It also responds to any request with one whole page.
 */
export const routesMethod = 11;

/** A page or a delta ends after about this many bytes of routes, far below the smallest window (R28). */
export const routePageBytes: number = 256 * 1024;
/** A table with more routes is not sent again to a process that has its version. */
export const smallTableRoutesMax = 2_000;

/** Orders route tables by placement's term, then by the number of changes in that term. */
export interface RouteVersion {
  readonly term: number;
  readonly sequence: number;
}

export interface RouteNode {
  readonly id: NodeId;
  readonly name: string;
  /** The host:port of its HTTP listener. */
  readonly http: string;
  /** It is slow, or its disk is unhealthy (R39). It gets only reads that no other replica can take (R125). */
  readonly isUnhealthy?: true;
}

export interface Route {
  readonly shard: ShardDescriptor;
  /** The node of the last known leader, if any. */
  readonly leader?: NodeId;
}

/** Placement's latest view of the nodes, keyspaces and shards. */
export interface RouteTable extends RouteMetadata {
  readonly routes: readonly Route[];
}

/** The part of a table that every delta and every page repeats. */
export interface RouteMetadata {
  readonly clusterId: ClusterId;
  readonly version: RouteVersion;
  readonly placementMembers: readonly NodeId[];
  readonly placementLeader?: NodeId;
  readonly nodes: readonly RouteNode[];
  readonly keyspaces: readonly KeyspaceDescriptor[];
  /** The cluster is a standby (R82). A router needs routes for a write, so it always knows this too. */
  readonly isStandby?: true;
  /** The cluster is closed to clients (R95). */
  readonly isClosed?: true;
}

/**
 * The changes from `base` to `table.version`: all nodes and keyspaces, but only the changed routes. It
 * applies only to exactly `base`; after a gap, the receiver fetches the whole table. Deltas are pushed on the
 * transport's `event` channel.
 */
export interface RouteDelta {
  readonly base: RouteVersion;
  readonly table: RouteTable;
  readonly removedShards: readonly GroupId[];
}

/** A place in the order of keyspace ids and keys. */
export interface RoutePosition {
  readonly keyspace: number;
  readonly key: Uint8Array;
}

export interface RouteRequest {
  /** The version of which the caller has all routes. */
  readonly known: RouteVersion;
  readonly from: RoutePosition;
}

export interface RoutePage {
  readonly table: RouteTable;
  /** Undefined on the last page. */
  readonly next: RoutePosition | undefined;
}

/** The version of a process that has no table yet. */
export const noRouteVersion: RouteVersion = { term: 0, sequence: 0 };

export function compareRouteVersions(a: RouteVersion, b: RouteVersion): number {
  return a.term - b.term || a.sequence - b.sequence;
}

/** Estimates the size of an encoded route, erring on the large side. */
export function routeBytes({ shard: { start, end, replicas } }: Route): number {
  return 32 + start.length + end.length + 16 * replicas.length;
}

function tableFields(t: RouteTable, next?: RoutePosition): unknown[] {
  const trailing = [
    t.isStandby === true,
    t.isClosed === true,
    next !== undefined && [next.keyspace, next.key],
  ];
  while (trailing.at(-1) === false) trailing.pop();
  return [
    t.clusterId,
    t.version.term,
    t.version.sequence,
    t.placementMembers,
    t.placementLeader ?? null,
    t.nodes.map((n) => [n.id, n.name, n.http, ...(n.isUnhealthy ? [true] : [])]),
    t.keyspaces.map(keyspaceFields),
    t.routes.map((r) => [descriptorFields(r.shard), r.leader ?? null]),
    ...trailing,
  ];
}

function readTable(f: FieldReader): RouteTable {
  const head = {
    clusterId: f.text(),
    version: { term: f.integer(), sequence: f.integer() },
    placementMembers: f.list((id) => new FieldReader([id], "member").integer(1)),
  };
  const placementLeader = f.optional((r) => r.integer(1));
  return {
    ...head,
    ...(placementLeader === undefined ? {} : { placementLeader }),
    nodes: f.list((element) => {
      const n = new FieldReader(element, "route node");
      const node = { id: n.integer(1), name: n.text(), http: n.text() };
      return n.optional((flag) => flag.boolean()) === true ? { ...node, isUnhealthy: true as const } : node;
    }),
    keyspaces: f.list(readKeyspace),
    routes: f.list((element) => {
      const r = new FieldReader(element, "route");
      const shard = readDescriptor(r.any());
      const leader = r.optional((l) => l.integer(1));
      return { shard, ...(leader === undefined ? {} : { leader }) };
    }),
    ...(f.any() === true ? { isStandby: true } : {}),
    ...(f.any() === true ? { isClosed: true } : {}),
  };
}

export function encodeRouteTable(table: RouteTable): Uint8Array {
  return encode(tableFields(table));
}

/** @throws ProtocolError */
export function decodeRouteTable(bytes: Uint8Array): RouteTable {
  return readTable(FieldReader.of(bytes, "route table"));
}

export function encodeRouteRequest({ known, from }: RouteRequest): Uint8Array {
  return encode([known.term, known.sequence, [from.keyspace, from.key]]);
}

/** @throws ProtocolError */
export function decodeRouteRequest(bytes: Uint8Array): RouteRequest {
  const f = FieldReader.of(bytes, "route request");
  return { known: { term: f.integer(), sequence: f.integer() }, from: readPosition(f) };
}

export function encodeRoutePage({ table, next }: RoutePage): Uint8Array {
  return encode(tableFields(table, next));
}

/** @throws ProtocolError */
export function decodeRoutePage(bytes: Uint8Array): RoutePage {
  const f = FieldReader.of(bytes, "route table");
  return { table: readTable(f), next: f.optional(readPosition) };
}

function readPosition(outer: FieldReader): RoutePosition {
  const f = new FieldReader(outer.any(), "route position");
  return { keyspace: f.integer(), key: f.bytes() };
}

export function encodeRouteDelta(delta: RouteDelta): Uint8Array {
  return encode([delta.base.term, delta.base.sequence, tableFields(delta.table), delta.removedShards]);
}

/** @throws ProtocolError */
export function decodeRouteDelta(bytes: Uint8Array): RouteDelta {
  const f = FieldReader.of(bytes, "route delta");
  return {
    base: { term: f.integer(), sequence: f.integer() },
    table: readTable(new FieldReader(f.any(), "route table")),
    removedShards: f.list((id) => new FieldReader([id], "shard id").integer(1)),
  };
}
