/**
 * A store for express-session and `@fastify/session`:
 * `import { KvorumSessionStore } from "kvorum/express-session"`.
 * @module
 */
import { type SessionData, Store } from "express-session";
import { type Codec, type Keys, text } from "#client";
import { isObject, mismatch } from "#client/internal";
import { type AdapterArgument, boundedTtl, type Connection, connect, rangeToClear } from "./connection.ts";

export type { AdapterOptions } from "./connection.ts";

type Callback = (error?: unknown) => void;
type ResultCallback<T> = (error: unknown, result?: T) => void;

/** The TTL of a session whose cookie has no expiry. */
const dayMs = 86_400_000;

const sessionCodec: Codec<SessionData> = {
  contentType: "application/json",
  encode: (data) => JSON.stringify(data),
  decode: async (bytes, contentType) => JSON.parse(await text.decode(bytes, contentType)),
};

/**
 * Stores each session as JSON under `prefix` (default `sessions/`) plus its id. A session expires with its
 * cookie.
 */
export class KvorumSessionStore extends Store {
  readonly #sessions: Keys<SessionData>;
  readonly #connection: Connection<unknown>;

  constructor(argument: AdapterArgument = {}) {
    super();
    this.#connection = connect("KvorumSessionStore", argument, "sessions/");
    this.#sessions = this.#connection.kv.at(this.#connection.prefix, sessionCodec);
  }

  override get(id: string, done: ResultCallback<SessionData | null>): void {
    callBack(
      this.#sessions.get(id).then((entry) => entry?.value ?? null),
      done,
    );
  }

  override set(id: string, data: SessionData, done?: Callback): void {
    callBack(
      this.#unlessExpired(id, data, (ttl) => this.#sessions.put(id, data, { ttl })),
      done,
    );
  }

  /** Renews the TTL. Does not restore a session that has expired or was destroyed. */
  override touch(id: string, data: SessionData, done?: Callback): void {
    callBack(
      this.#unlessExpired(id, data, (ttl) => this.#sessions.touch(id, ttl)),
      done,
    );
  }

  override destroy(id: string, done?: Callback): void {
    callBack(this.#sessions.delete(id), done);
  }

  override all(done: ResultCallback<{ [id: string]: SessionData }>): void {
    const all = async (): Promise<{ [id: string]: SessionData }> => {
      const sessions: { [id: string]: SessionData } = {};
      for await (const { key, value } of this.#sessions.scan({})) sessions[key] = value;
      return sessions;
    };
    callBack(all(), done);
  }

  override length(done: ResultCallback<number>): void {
    const count = async (): Promise<number> => {
      let sessions = 0;
      for await (const { entries } of this.#sessions.scan({}, { keysOnly: true }).pages()) {
        sessions += entries.length;
      }
      return sessions;
    };
    callBack(count(), done);
  }

  override clear(done?: Callback): void {
    const { kv, prefix } = this.#connection;
    const clear = async (): Promise<void> => void (await kv.deleteRange(rangeToClear(prefix)));
    callBack(clear(), done);
  }

  async #unlessExpired(
    id: string,
    data: SessionData,
    write: (ttlMs: number) => Promise<unknown>,
  ): Promise<unknown> {
    if (!isObject(data?.cookie)) mismatch("KvorumSessionStore: session.cookie", "an object", data?.cookie);
    const ttlMs = ttlMsOf(data);
    return await (ttlMs > 0 ? write(ttlMs) : this.#sessions.delete(id));
  }
}

/**
 * The time until the session's cookie expires, in ms. A session that `get` returned is plain JSON: its cookie
 * has `expires` as a string, and no `maxAge`. `expires` is null or false for a cookie that ends with the
 * browser.
 */
function ttlMsOf({ cookie }: SessionData): number {
  const ms = cookie.expires ? new Date(cookie.expires).getTime() - Date.now() : cookie.maxAge;
  return typeof ms === "number" && !Number.isNaN(ms) ? boundedTtl(ms) : dayMs;
}

/** Passes a promise's result to a Node-style callback. An error that the callback throws is not caught. */
function callBack<T>(work: Promise<T>, done: ResultCallback<T> | undefined): void {
  work.then(
    (result) => done?.(null, result),
    (error: unknown) => done?.(error),
  );
}
