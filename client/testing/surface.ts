/** Every public function of the client with valid arguments, for tests that replace one of them. @module */
import * as exported from "../mod.ts";
import { ClientFixture, problem, type ScriptedResponse } from "./fixture.ts";

const { op, text, when } = exported;

/** The type of a parameter or option. */
export type Kind =
  | "key"
  | "string"
  | "name"
  | "integer"
  | "duration"
  | "flag"
  /** Only the valid string is accepted. */
  | "choice"
  | "function"
  | "object"
  | "iterable"
  | "value"
  /** A part of a tuple. */
  | "part"
  /** An invalid one is ignored with a warning. */
  | "hint";

/** A valid argument, or a valid field of one. */
export class Slot {
  readonly kind: Kind;
  readonly valid: unknown;
  /** Undefined is invalid too. */
  readonly isRequired: boolean;

  constructor(kind: Kind, valid: unknown, isRequired = false) {
    this.kind = kind;
    this.valid = valid;
    this.isRequired = isRequired;
  }
}

/** Parameters by name, in order. A plain object or array stands for one whose members are slots. */
export type Parameters = Readonly<Record<string, unknown>>;

const required = (kind: Kind, valid: unknown): Slot => new Slot(kind, valid, true);
const key = required("key", "k");
const name = required("name", "n");
const prefix = required("string", "p/");
const value = required("value", "v");
const revision = required("integer", 3);
const integer = new Slot("integer", 2);
const ttl = new Slot("duration", "10s");
const needsTtl = required("duration", "10s");
const flag = new Slot("flag", false);
const hint = new Slot("hint", "throw");
const string = new Slot("string", "s");
const callback = required("function", () => null);
const codec = new Slot("object", text);
const lease = new Slot("string", "id");
const bound = new Slot("key", "k");
const range = { prefix: key, start: bound, end: new Slot("key", "l") };
const call = {
  signal: new Slot("object", new AbortController().signal),
  timeout: ttl,
  trace: new Slot("function", () => {}),
  traceparent: new Slot("hint", "00-1-2-01"),
};
const read = { ...call, consistency: { minRevision: integer, maxStaleness: ttl } };
const write = { ...call, action: string, idempotencyKey: string };
const condition = { ifRevision: revision, ifAbsent: flag };
const lifetime = { ttl, keepTtl: flag, lease };
const scanning = {
  ...call,
  reverse: flag,
  limit: integer,
  cursor: string,
  keysOnly: flag,
  delimiter: bound,
  onInvalid: hint,
};
const operations = [required("object", op.get("k"))];

const json = {
  schema: required("object", { "~standard": { validate: () => ({}) } }),
  options: { upgrade: new Slot("function", () => null), unknownFields: new Slot("choice", "keep") },
};
const at = { prefix, codec };
const keys = {
  at,
  count: { range, options: read },
  get: { key, options: read },
  getMany: { keys: [key], options: { ...read, onInvalid: hint } },
  put: { key, value, options: { ...write, ...lifetime, ...condition } },
  delete: { key, options: { ...write, ifRevision: revision, purge: flag } },
  putMany: { entries: required("iterable", [["k", "v"]]), options: { ...call, ...lifetime } },
  deleteMany: { keys: required("iterable", new Set(["k"])), options: call },
  increment: { key, by: integer, options: { ...write, ttl } },
  touch: { key, ttl: needsTtl, options: { ...write, ifRevision: revision } },
  update: { key, change: callback, options: { ...call, ...lifetime } },
  scan: { range, options: { ...scanning, ...read } },
  history: { keys: value, options: { ...call, by: string, action: string, limit: integer, onInvalid: hint } },
  deleteRange: {
    range: { prefix: key, start: key, end: required("key", "l") },
    options: { ...call, purge: flag },
  },
  watch: {
    range: { key },
    options: {
      ...call,
      from: string,
      initial: flag,
      order: new Slot("choice", "commit"),
      onCompacted: hint,
      onInvalid: hint,
    },
  },
  live: { range, options: { ...call, consistent: flag, onInvalid: hint } },
};
const txKeys = {
  at,
  getMany: { keys: [key], options: { onInvalid: hint } },
  update: { key, change: callback, options: lifetime },
  get: { key },
  scan: { range, options: { reverse: flag, limit: integer, onInvalid: hint } },
  put: { key, value, options: lifetime },
  delete: { key },
  increment: { key, by: integer, options: { ttl } },
};
const snapshotKeys = {
  at,
  count: { range, options: call },
  get: { key, options: call },
  getMany: { keys: [key], options: { ...call, onInvalid: hint } },
  scan: { range, options: scanning },
};
const adding = { delay: ttl, attempts: integer, id: string, idTtl: ttl, priority: integer };
const queue = { name: prefix, codec, options: { partitions: integer, prefix, cron: call.trace } };
const txQueueMethods = { add: { value, options: adding }, cancel: { id: prefix } };
const queueMethods = {
  add: { value, options: { ...call, ...adding } },
  work: {
    handler: callback,
    options: {
      concurrency: integer,
      signal: call.signal,
      ttl,
      backoff: ttl,
      timeout: ttl,
      rate: { jobs: required("integer", 2), per: needsTtl },
      onError: call.trace,
    },
  },
  in: {},
  get: { id: prefix, options: call },
  cancel: { id: prefix, options: call },
  schedule: {
    name: prefix,
    value,
    options: { ...call, every: needsTtl, priority: integer, attempts: integer },
  },
  schedules: { options: call },
  unschedule: { name: prefix, options: call },
  pause: { options: call },
  resume: { options: call },
  isPaused: { options: call },
  counts: { options: call },
  failed: { options: call },
  retry: { id: prefix, options: call },
  remove: { id: prefix, options: call },
};
const txn = {
  transaction: { if: [required("object", when.exists("k"))], then: operations, else: operations },
  options: write,
};
const undo = {
  range: keys.deleteRange.range,
  options: { ...call, action: required("string", "a"), dryRun: flag },
};
const viewMethods = {
  ...keys,
  queue,
  batch: { operations, options: { ...read, ...write } },
  txn,
  collection: {
    name: prefix,
    options: { codec, indexes: { n: { by: callback, unique: flag, pending: flag } } },
  },
  transaction: { callback, options: call },
  undo,
  snapshot: { options: { ...call, keyspaces: [name], prefix: bound, start: bound, end: bound, ttl } },
  lease: { options: { ...call, ttl: needsTtl } },
  lock: { key, options: { ...call, ttl: needsTtl, wait: ttl, value: new Slot("value", "v") } },
};
const views = { keyspace: { name } };

const part = required("part", 1);
const indexName = required("string", "n");
const indexRange = {
  prefix: required("part", "a"),
  start: new Slot("part", "a"),
  end: new Slot("part", "b"),
};

function recordMethods(options: Parameters): Record<string, Parameters> {
  return {
    put: { key: prefix, value, options },
    update: { key: prefix, change: callback, options },
    delete: { key: prefix, options },
    index: { name: indexName },
  };
}

function pick<T extends Record<string, Parameters>>(
  methods: T,
  ...names: (keyof T)[]
): Record<string, Parameters> {
  return Object.fromEntries(Object.entries(methods).filter(([method]) => names.includes(method)));
}

/** The admin API's methods come from one table, and so do their checks. */
function adminMethods(admin: object): Record<string, Parameters> {
  const common = { fields: { dry_run: flag }, options: call };
  const subjectOf = (method: string): string | undefined =>
    /^(list(?!ShardEvents)|create|getShardMap|changeStandby|report)/.test(method)
      ? undefined
      : /node|shard|keyspace|operation|snapshot|token|archive/i
          .exec(method.replace(/Leader|Replica/, "Shard"))?.[0]
          .toLowerCase();
  const entries = Object.keys(admin).map((method) => {
    const subject = subjectOf(method);
    return [method, subject === undefined ? common : { [subject]: name, ...common }];
  });
  return { ...Object.fromEntries(entries), waitForOperation: { operation: name, options: call } };
}

export interface Surface {
  /** Calls `use` with the object. */
  readonly open: (use: (target: object) => unknown) => unknown;
  readonly methods: Readonly<Record<string, Parameters>>;
}

function of(target: object, methods: Surface["methods"]): Surface {
  return { open: (use) => use(target), methods };
}

function collectionSurfaces(kv: exported.Kvorum): Record<string, Surface> {
  const collection = kv.collection("c", { indexes: { n: { by: () => 1, unique: true } } });
  return {
    collection: of(collection, {
      ...recordMethods(write),
      ...pick(keys, "get", "getMany", "scan", "count", "watch"),
      in: {},
      buildIndex: { name: indexName, options: { ...call, dryRun: flag } },
      dropIndex: { name: indexName, options: call },
      checkIndexes: { options: { ...call, repair: flag } },
    }),
    index: of(collection.index("n"), {
      get: { value: part, options: call },
      scan: { range: indexRange, options: { ...read, reverse: flag, limit: integer, onInvalid: hint } },
      count: { range: indexRange, options: read },
    }),
    txCollection: {
      open: (use) => kv.transaction((tx) => use(collection.in(tx))),
      methods: { ...recordMethods({}), ...pick(txKeys, "get", "getMany", "scan") },
    },
    txIndex: {
      open: (use) => kv.transaction((tx) => use(collection.in(tx).index("n"))),
      methods: { get: { value: part }, scan: { ...txKeys.scan, range: indexRange } },
    },
  };
}

function queueSurfaces(kv: exported.Kvorum): Record<string, Surface> {
  return {
    queue: { open: (use) => use(kv.queue("q")), methods: queueMethods },
    txQueue: { open: (use) => kv.transaction((tx) => use(tx.queue("q"))), methods: txQueueMethods },
  };
}

/** The exports that check no argument. */
const acceptsAnything = { KvorumError: undefined, unavailableShardOf: undefined };

/** Once the handles are open, the servers reject every request, so that each call ends at its first one. */
export async function openSurfaces(): Promise<{ fixture: ClientFixture; surfaces: Record<string, Surface> }> {
  const fixture = new ClientFixture({ batching: false, leaderRouting: false });
  const { kv } = fixture;
  const ready: ScriptedResponse = {
    pieces: ['{"type":"progress","token":"t","time":1,"ready":true}\n'],
    stays: true,
  };
  fixture.answer = ({ what }) => (what.includes("/watch") ? ready : { body: { id: "id", revision: 1 } });
  const snapshot = await kv.snapshot();
  const surfaces: Record<string, Surface> = {
    exports: of(
      { ...exported, Kvorum: (options: never) => new exported.Kvorum(options), ...acceptsAnything },
      {
        Kvorum: {
          options: {
            urls: required("string", "http://n1"),
            keyspace: name,
            token: required("function", () => ""),
            timeout: ttl,
            fetch: new Slot("function", () => {}),
            seams: { nowMs: new Slot("function", () => 0), warn: new Slot("function", () => {}) },
          },
        },
        json,
        tuple: { part },
        parseTuple: { key: required("string", "sa!") },
        outsideTransaction: { work: callback },
        inKeyspace: { keyspace: prefix, part: operations[0] },
      },
    ),
    Kvorum: of(kv, { ...viewMethods, ...views, close: {} }),
    view: of(kv.at("p/"), viewMethods),
    ...collectionSurfaces(kv),
    ...queueSurfaces(kv),
    admin: of(kv.admin, adminMethods(kv.admin)),
    op: of(op, {
      put: { key, value, options: { ...lifetime, ...condition, codec } },
      get: { key, codec },
      delete: { key, options: { ifRevision: revision } },
      increment: { key, by: integer, options: { ttl } },
      touch: { key, ttl: needsTtl },
    }),
    when: of(when, {
      revision: { key, revision },
      value: { key, value, codec },
      exists: { key },
      absent: { key },
      lease: { lease: required("string", "id") },
      count: { range, count: revision },
    }),
    tx: {
      open: (use) => kv.transaction(use),
      methods: { ...txKeys, ...views, queue, guard: { held: required("string", "id") } },
    },
    txView: { open: (use) => kv.transaction((tx) => use(tx.at("p/"))), methods: txKeys },
    snapshot: of(snapshot, { ...snapshotKeys, ...views, close: {} }),
    snapshotKeyspace: of(snapshot.keyspace("n"), snapshotKeys),
    snapshotView: of(snapshot.at("p/"), snapshotKeys),
    lease: of(await kv.lease({ ttl: "1h" }), { revoke: { options: call } }),
    lock: of(await kv.lock("k", { ttl: "1h" }), { release: {} }),
    // The other two are internal.
    live: of(await kv.live({}), {
      onChange: { listener: callback },
      onStatus: { listener: callback },
      close: {},
      follow: {},
      removingInvalid: {},
      unreadable: {},
    }),
  };
  fixture.answer = () => problem(403, "forbidden");
  return { fixture, surfaces };
}
