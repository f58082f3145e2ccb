/** The calls of the large-data benchmark, as an application would write them for each store. @module */
import { clientOf } from "../client/stores.ts";
import type { StoreName } from "./cases.ts";

export type Entries = readonly (readonly [key: string, value: string])[];

export interface RecordStore {
  get(key: string): Promise<string | undefined>;
  put(key: string, value: string): Promise<unknown>;
  /** Reads keys with their values. @returns their number */
  scan(start: string, limit: number): Promise<number>;
  /** Writes keys that do not exist. */
  insertMany(entries: Entries): Promise<unknown>;
}

export interface RecordStoreSpec {
  readonly store: StoreName;
  readonly urls: readonly string[];
  /** The path of another build's client. */
  readonly client?: string | undefined;
}

export function connect(spec: RecordStoreSpec): Promise<RecordStore> {
  return spec.store === "mongodb" ? mongoStore(spec) : kvorumStore(spec);
}

async function kvorumStore(spec: RecordStoreSpec): Promise<RecordStore> {
  const { Kvorum, text } = await clientOf(spec);
  // A slow call should show as latency, and not as a failure. MongoDB's driver has no timeout.
  const records = new Kvorum({ urls: spec.urls, timeout: "1m" }).at("", text);
  return {
    get: async (key) => (await records.get(key))?.value,
    put: (key, value) => records.put(key, value),
    scan: async (start, limit) => (await records.scan({ start }, { limit }).toArray()).length,
    insertMany: (entries) => records.putMany(entries),
  };
}

async function mongoStore({ urls: [url = ""] }: RecordStoreSpec): Promise<RecordStore> {
  const { MongoClient } = await import("mongodb");
  const database = new MongoClient(url, { writeConcern: { w: "majority" } }).db();
  // Creating a collection again with the same options has no effect.
  const records = await database.createCollection<{ _id: string; value: string }>("records", {
    clusteredIndex: { key: { _id: 1 }, unique: true },
  });
  return {
    get: async (_id) => (await records.findOne({ _id }))?.value,
    put: (_id, value) => records.replaceOne({ _id }, { value }, { upsert: true }),
    scan: async (start, limit) =>
      (await records.find({ _id: { $gte: start } }, { sort: { _id: 1 }, limit }).toArray()).length,
    insertMany: (entries) =>
      records.insertMany(
        entries.map(([_id, value]) => ({ _id, value })),
        { ordered: false },
      ),
  };
}
