import { shardsOf } from "../support/client/admin.ts";
import type { HttpClient } from "../support/client/http.ts";
import { type Contents, type Request, type Response, send, sha256 } from "./contents.ts";

const json = { "content-type": "application/json" };

/**
 * Writes one example of everything that a release can store. Extend it when a release stores something new.
 */
export class Workload {
  /** The digest of each key's value by its path; undefined for a deleted key. */
  readonly written: Map<string, string | undefined> = new Map();
  readonly idempotent: Contents["idempotent"][number][] = [];
  readonly #client: HttpClient;

  constructor(client: HttpClient) {
    this.#client = client;
  }

  async createKeyspaces(): Promise<void> {
    await this.#admin("PATCH", "config", { max_value_bytes: 2 ** 21 });
    await this.#admin("POST", "keyspaces", { name: "ranges", partition: "range", replicas: 1 });
    await this.#admin("POST", "keyspaces", { name: "slots", slots: 64, shards: 4, replicas: 1 });
    await this.#admin("POST", "keyspaces", { name: "dropped", shards: 1, replicas: 1 });
    await this.#send({ method: "PUT", path: "/v1/ks/dropped/kv/a", body: "dropped" });
  }

  /** Each round adds keys, overwrites one of the round before, and deletes another. */
  async writeKeys(round: number): Promise<void> {
    for (const keyspace of ["default", "ranges", "slots"]) {
      const base = `/v1/ks/${keyspace}/kv`;
      for (const name of ["a", "m", "z"]) await this.#put(`${base}/${name}${round}`, `${name} ${round}`);
      if (round === 1) continue;
      await this.#put(`${base}/a${round - 1}`, "overwritten");
      await this.#send({ method: "DELETE", path: `${base}/z${round - 1}` });
      this.written.set(`${base}/z${round - 1}`, undefined);
    }
    const base = `/v1/ks/default/kv/${round}`;
    await this.#put(`${base}/empty`, "");
    await this.#put(`${base}/%00%80%FF`, Uint8Array.of(0, 0x80, 0xff), "application/octet-stream");
    await this.#put(`${base}/jos%C3%A9`, '{"name":"José"}', "application/json");
    // Large enough that the journal passes earlier rows on to RocksDB.
    await this.#put(`${base}/large`, "x".repeat(600_000));
  }

  /** TTLs, counters, transactions and idempotency records. */
  async writeTransactions(round: number): Promise<void> {
    const base = `/v1/ks/default/kv/${round}`;
    await this.#send({ method: "PUT", path: `${base}/ttl?ttl=30d`, body: "expires" });
    this.written.set(`${base}/ttl`, sha256("expires"));
    await this.#once({ method: "POST", path: `${base}/counter?increment=7` });
    this.written.set(`${base}/counter`, sha256("7"));
    const then = [{ put: { key: `{${round}}a`, value: "a" } }, { put: { key: `{${round}}b`, value: "b" } }];
    await this.#once({ method: "POST", path: "/v1/txn", headers: json, body: JSON.stringify({ then }) });
    for (const name of ["a", "b"]) this.written.set(`/v1/ks/default/kv/%7B${round}%7D${name}`, sha256(name));
  }

  /** Transactions over several shards and keyspaces, leases and client sessions. */
  async writeAcrossShards(round: number): Promise<void> {
    const putAll = async (keys: readonly (readonly [keyspace: string, key: string])[], lease?: string) => {
      const then = keys.map(([keyspace, key]) => ({ put: { keyspace, key, value: key, lease } }));
      await this.#once({ method: "POST", path: "/v1/txn", headers: json, body: JSON.stringify({ then }) });
      for (const [keyspace, key] of keys) this.written.set(`/v1/ks/${keyspace}/kv/${key}`, sha256(key));
    };
    const inEach = (keyspaces: readonly string[], key: string) =>
      keyspaces.map((keyspace) => [keyspace, `${key}${round}`] as const);
    await putAll(Array.from({ length: 6 }, (_, i) => ["slots", `spread${round}-${i}`]));
    await putAll(inEach(["ranges", "slots"], "joint"));
    const lease = await this.#create("/v1/leases", { ttl: "1h" });
    await putAll(inEach(["default", "slots"], "leased"), lease);
    for (const keyspace of ["default", "ranges"]) {
      const path = `/v1/ks/${keyspace}/kv/member${round}`;
      await this.#once({ method: "PUT", path: `${path}?lease=${lease}`, body: "member" });
      this.written.set(path, sha256("member"));
    }
    const path = `/v1/ks/default/kv/${round}/session`;
    const headers = { "kvorum-session": `${`${round}`.repeat(16)}.1.1.${Date.now()}` };
    const request = { method: "POST", path: `${path}?increment=3&session=true`, headers };
    this.idempotent.push({ request, response: await this.#send(request) });
    this.written.set(path, sha256("3"));
  }

  /**
   * Opens a snapshot of `default`, and then adds, overwrites and deletes a key, so that each has an undo row.
   * @returns the paths that read those keys at the snapshot
   */
  async openSnapshot(): Promise<string[]> {
    const base = "/v1/ks/default/kv";
    const [added, overwritten, deleted] = [`${base}/added`, `${base}/m3`, `${base}/m2`] as const;
    const id = await this.#create("/v1/snapshots", { ttl: "1h" });
    await this.#put(added, "after the snapshot");
    await this.#put(overwritten, "after the snapshot");
    await this.#send({ method: "DELETE", path: deleted });
    this.written.set(deleted, undefined);
    return [added, overwritten, deleted].map((path) => `${path}?snapshot=${id}`);
  }

  async reshape(): Promise<void> {
    const idsOf = async (name: string): Promise<number[]> =>
      (await shardsOf(this.#client)).filter(({ keyspace }) => keyspace === name).map(({ id }) => id);
    const [whole] = await idsOf("ranges");
    await this.#admin("POST", `shards/${whole}/split?wait=true`, { at: "m" });
    const [left, right] = await idsOf("slots");
    await this.#admin("POST", `shards/${left}/merge?wait=true`, { with: right });
    await this.#send({ method: "DELETE", path: "/v1/admin/keyspaces/dropped" });
  }

  async #put(path: string, body: string | Uint8Array, contentType = "text/plain"): Promise<void> {
    const { status } = await this.#client.call("PUT", path, {
      body,
      headers: { "content-type": contentType },
    });
    if (status !== 200) throw new Error(`PUT ${path}: ${status}`);
    this.written.set(path, sha256(body));
  }

  async #once(plain: Request): Promise<void> {
    const headers = { ...plain.headers, "idempotency-key": `request-${this.idempotent.length}` };
    const request = { ...plain, headers };
    this.idempotent.push({ request, response: await this.#send(request) });
  }

  /** @returns the id of the new resource */
  async #create(path: string, body: object): Promise<string> {
    const response = await this.#send({ method: "POST", path, headers: json, body: JSON.stringify(body) });
    return (JSON.parse(response.body) as { id: string }).id;
  }

  #admin(method: string, path: string, body: object): Promise<Response> {
    return this.#send({ method, path: `/v1/admin/${path}`, headers: json, body: JSON.stringify(body) });
  }

  async #send(request: Request): Promise<Response> {
    const response = await send(this.#client, request);
    if (response.status >= 300) throw new Error(`${request.method} ${request.path}: ${response.body}`);
    return response;
  }
}
