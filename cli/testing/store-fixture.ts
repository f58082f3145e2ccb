import type { JsonBytes } from "#backup";
import { bytesOf } from "../output/values.ts";
import { type MockRequest, type MockResponse, ndjson, problem } from "./fixture.ts";

interface Item {
  readonly key: JsonBytes;
  readonly value: JsonBytes;
  readonly revision: number;
  readonly content_type: string;
  readonly expires?: string;
  readonly lease?: string;
  readonly outlives_lease?: boolean;
}

interface Fields extends Pick<Item, "key" | "value" | "content_type"> {
  readonly ttl?: string;
  readonly if_revision?: number;
}

/** Items per page of a scan, so that a few keys need several pages. */
const pageItems = 3;

const hexOf = (key: JsonBytes): string => Buffer.from(bytesOf(key)).toString("hex");
const json = (body: object): MockResponse => ({ body: JSON.stringify(body) });

/**
 * Keys in memory behind the routes that a restore uses, so that a test can count writes and lose responses.
 */
export class StoreFixture {
  /** The keys that operations have put or deleted, in order. */
  readonly written: JsonBytes[] = [];
  /** The documents of the keyspaces. */
  readonly keyspaces: Map<string, object> = new Map([["default", { name: "default" }]]);
  /** May respond to an operation in place of the store. */
  intercept: (kind: string, key: JsonBytes) => object | undefined = () => undefined;
  readonly #items = new Map<string, Map<string, Item>>();
  #revision = 1_000;

  set(key: JsonBytes, value: JsonBytes, more: Partial<Item> = {}, keyspace = "default"): number {
    const item = {
      key,
      value,
      revision: ++this.#revision,
      content_type: "application/octet-stream",
      ...more,
    };
    this.#itemsOf(keyspace).set(hexOf(key), item);
    return item.revision;
  }

  /** The values by key; a key that is not text is in hex. */
  values(keyspace = "default"): Readonly<Record<string, JsonBytes>> {
    const items = [...this.#itemsOf(keyspace)];
    return Object.fromEntries(
      items.map(([hex, { key, value }]) => [typeof key === "string" ? key : hex, value]),
    );
  }

  readonly respond = ({ method, url, body, headers }: MockRequest): MockResponse => {
    const [, keyspace = "default", resource = ""] = /^\/v1(?:\/ks\/([^/]+))?\/([^?]*)/.exec(url) ?? [];
    const parameter = (name: string): string => new RegExp(`[?&]${name}=([^&]*)`).exec(url)?.[1] ?? "";
    const hex = (name: string): string => parameter(name).replaceAll("%", "");
    if (resource.startsWith("admin/keyspaces")) {
      if (method === "GET") return json({ items: [...this.keyspaces.values()] });
      const { name = resource.split("/")[2], ...fields } = JSON.parse(body);
      this.keyspaces.set(name, { ...this.keyspaces.get(name), name, ...fields });
      return json({});
    }
    if (!this.keyspaces.has(keyspace)) return problem(404, "no_such_keyspace");
    const items = this.#itemsOf(keyspace);
    if (resource === "batch") {
      const ops: readonly Readonly<Record<string, Fields>>[] = JSON.parse(body).ops;
      const entries = ops.flatMap((op) => Object.entries(op));
      return json({ results: entries.map(([kind, fields]) => this.#run(keyspace, kind, fields)) });
    }
    if (resource === "kv") {
      const found = items.get(hex("key"));
      return found === undefined ? problem(404, "not_found") : { body: bytesOf(found.value) };
    }
    if (resource !== "scan") return json({});
    const isLines = headers.accept === "application/x-ndjson";
    const start = isLines ? hexOf(decodeURIComponent(parameter("prefix"))) : hex("prefix");
    const keys = [...items.keys()]
      .filter((key) => key.startsWith(start) && key >= parameter("cursor"))
      .sort();
    const page = keys.slice(0, pageItems).flatMap((key) => items.get(key) ?? []);
    return isLines ? { body: ndjson(...page) } : json({ items: page, cursor: keys[pageItems] ?? null });
  };

  #run(keyspace: string, kind: string, { key, value, ttl, if_revision: expected, ...more }: Fields): object {
    const intercepted = this.intercept(kind, key);
    if (intercepted !== undefined) return intercepted;
    const items = this.#itemsOf(keyspace);
    const { key: _, ...found } = items.get(hexOf(key)) ?? { key, value: null, revision: 0 };
    if (kind === "get") return found;
    if (expected !== undefined && expected !== found.revision)
      return { error: { status: 412, code: "precondition_failed", revision: found.revision } };
    this.written.push(key);
    if (kind === "delete") return { deleted: items.delete(hexOf(key)) };
    const expiry =
      ttl === undefined ? {} : { expires: new Date(Date.now() + Number.parseInt(ttl, 10)).toJSON() };
    return { revision: this.set(key, value, { ...more, ...expiry }, keyspace) };
  }

  #itemsOf(keyspace: string): Map<string, Item> {
    const items = this.#items.get(keyspace) ?? new Map<string, Item>();
    this.#items.set(keyspace, items);
    return items;
  }
}
