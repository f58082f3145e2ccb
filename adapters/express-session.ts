/**
 * A store for express-session and `@fastify/session`:
 * `import { KvorumSessionStore } from "kvorum/express-session"`.
 * @module
 */
import { Cookie, type Session, type SessionData, Store } from "express-session";
import { type Codec, type Entry, op, text, type View, when } from "#client";
import { isObject, mismatch } from "#client/internal";
import { type AdapterArgument, boundedTtl, type Connection, connect, rangeToClear } from "./connection.ts";

export type { AdapterOptions } from "./connection.ts";

type Request = Parameters<Store["createSession"]>[0];
type Callback = (error?: unknown) => void;
type ResultCallback<T> = (error: unknown, result?: T) => void;

/** The TTL of a session whose cookie has no expiry. */
const dayMs = 86_400_000;

/** A session is serialized when its write is called, so that later changes of it do not count. */
const jsonText: Codec<string> = { ...text, contentType: "application/json" };

/**
 * Stores each session as JSON under `prefix` (default `sessions/`) plus its id. A session expires with its
 * cookie. One that was loaded or saved is stored again only if it still exists, so that a slow request cannot
 * undo a logout.
 */
export class KvorumSessionStore extends Store {
  readonly #sessions: View<string>;
  readonly #connection: Connection<unknown>;
  /** The id under which each session object was loaded or saved. */
  readonly #storedIds = new WeakMap<SessionData, string>();
  /** The last replacement of each session object. The client does not order transactions (R122). */
  readonly #lastSaves = new WeakMap<SessionData, Promise<unknown>>();

  constructor(...args: [argument?: AdapterArgument]) {
    super();
    this.#connection = connect("KvorumSessionStore", args, "sessions/");
    this.#sessions = this.#connection.kv.at(this.#connection.prefix, jsonText);
  }

  override get(id: string, done: ResultCallback<SessionData | null>): void {
    callBack(
      this.#sessions.get(id).then((entry) => entry && this.#load(entry)),
      done,
    );
  }

  /** express-session copies each session that it has loaded with this method, also in `reload`. */
  override createSession(request: Request, data: SessionData): Session & SessionData {
    const session = super.createSession(request, data);
    if (this.#storedIds.get(data) === session.id) this.#storedIds.set(session, session.id);
    return session;
  }

  override set(id: string, data: SessionData, done?: Callback): void {
    const save = (ttl: number): Promise<unknown> =>
      this.#storedIds.get(data) === id ? this.#replace(id, data, ttl) : this.#create(id, data, ttl);
    callBack(this.#unlessExpired(id, data, save), done);
  }

  /**
   * `@fastify/session` saves a loaded session with this method. It fails with the code `ENOENT` if the
   * session was destroyed, or regenerated under the same id.
   */
  compareAndSet(id: string, generation: string, data: SessionData, done?: Callback): void {
    const save = async (): Promise<void> => {
      const json = JSON.stringify(data);
      const replace = (old: string | null): string => {
        if (old !== null && (JSON.parse(old).__fastifySessionMetadata?.generation ?? id) === generation)
          return json;
        throw Object.assign(new Error("the session was destroyed or regenerated"), { code: "ENOENT" });
      };
      await this.#sessions.update(id, replace, { ttl: Math.max(1, ttlMsOf(data)) });
    };
    callBack(this.#connection.outsideTransaction(save), done);
  }

  /** Renews the TTL. Does not restore a session that has expired or was destroyed. */
  override touch(id: string, data: SessionData, done?: Callback): void {
    callBack(
      this.#unlessExpired(id, data, (ttl) => this.#sessions.touch(id, ttl)),
      done,
    );
  }

  override destroy(id: string, done?: Callback): void {
    callBack(
      this.#connection.outsideTransaction(() => this.#sessions.delete(id)),
      done,
    );
  }

  override all(done: ResultCallback<{ [id: string]: SessionData }>): void {
    const all = async (): Promise<{ [id: string]: SessionData }> => {
      const sessions: { [id: string]: SessionData } = {};
      for await (const entry of this.#sessions.scan({})) sessions[entry.key] = this.#load(entry);
      return sessions;
    };
    callBack(all(), done);
  }

  override length(done: ResultCallback<number>): void {
    callBack(this.#sessions.count({}), done);
  }

  override clear(done?: Callback): void {
    const { kv, prefix, outsideTransaction } = this.#connection;
    const clear = async (): Promise<void> => void (await kv.deleteRange(rangeToClear(prefix)));
    callBack(outsideTransaction(clear), done);
  }

  /** A touch renews only the key's TTL, so the key has the present expiry of a cookie with a `maxAge`. */
  #load({ key, value, expires }: Entry<string>): SessionData {
    const data = JSON.parse(value);
    if (expires !== undefined && data.cookie?.originalMaxAge) data.cookie.expires = expires.toISOString();
    this.#storedIds.set(data, key);
    return data;
  }

  async #create(id: string, data: SessionData, ttl: number): Promise<void> {
    await this.#sessions.put(id, JSON.stringify(data), { ttl });
    this.#storedIds.set(data, id);
  }

  /** Unlike an `update`, this takes one round trip, and the requests of a busy session do not conflict. */
  #replace(id: string, data: SessionData, ttl: number): Promise<unknown> {
    const put = op.put(id, JSON.stringify(data), { ttl });
    const send = () => this.#sessions.txn({ if: [when.exists(id)], then: [put] });
    const saved = this.#lastSaves.get(data)?.then(send, send) ?? send();
    this.#lastSaves.set(data, saved);
    return saved;
  }

  async #unlessExpired(
    id: string,
    data: SessionData,
    write: (ttlMs: number) => Promise<unknown>,
  ): Promise<unknown> {
    if (!isObject(data?.cookie)) mismatch("KvorumSessionStore: session.cookie", "an object", data?.cookie);
    const ttlMs = ttlMsOf(data);
    return await this.#connection.outsideTransaction(() =>
      ttlMs > 0 ? write(ttlMs) : this.#sessions.delete(id),
    );
  }
}

/** The TTL for a write of the session, in ms. */
function ttlMsOf({ cookie }: SessionData): number {
  const ms = lifetimeMsOf(cookie);
  return typeof ms === "number" && !Number.isNaN(ms) ? boundedTtl(ms) : dayMs;
}

/** @returns no number for a cookie that ends with the browser */
function lifetimeMsOf(cookie: Cookie): unknown {
  // express-session renews a cookie only once in a request. The `expires` of a long request may therefore
  // pass while other requests keep the session alive. Setting `maxAge` or `expires` sets `originalMaxAge`.
  if (cookie instanceof Cookie) return cookie.originalMaxAge;
  // A session that `get` returned is plain JSON, with `expires` as a string.
  const { expires, maxAge }: Cookie = cookie;
  return expires ? new Date(expires).getTime() - Date.now() : maxAge;
}

/** Passes a promise's result to a Node-style callback. An error that the callback throws is not caught. */
function callBack<T>(work: Promise<T>, done: ResultCallback<T> | undefined): void {
  work.then(
    (result) => done?.(null, result),
    (error: unknown) => done?.(error),
  );
}
