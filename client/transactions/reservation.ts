import { KvorumError } from "../base/errors.ts";
import type { CallOptions } from "../requests/caller.ts";
import type { Deadline } from "../requests/deadline.ts";
import { callJson, jsonPost, type Space } from "../requests/space.ts";
import { toJson } from "../values/bytes.ts";
import type { Item } from "../values/entry.ts";
import type { Contention } from "./contention.ts";
import { idOf, type Located } from "./located.ts";

/** The server's limits. */
export const reservedKeysMax = 32;
const ttlMsMax = 2_000;
/**
 * The timeout of one request. The server responds much earlier, even if it has not granted the reservation.
 */
const requestMsMax = 3_000;

interface Reply {
  readonly state: string;
  readonly waited?: boolean;
  readonly results?: readonly (Item | null)[];
}

/**
 * One transaction's queue position among those of all clients (R89, ADR 59). It affects only liveness, so a
 * run goes ahead without it after any failure.
 */
export class Reservation {
  readonly #space: Space;
  readonly #deadline: Deadline;
  readonly #contention: Contention;
  readonly #startMs: number;
  /** The reservation's id, while the server may have the reservation. */
  #id: string | undefined;
  /** If the call needs another grant, a writer that does not queue has overtaken it. */
  #wasGranted = false;

  constructor(space: Space, deadline: Deadline, contention: Contention) {
    this.#space = space;
    this.#deadline = deadline;
    this.#contention = contention;
    this.#startMs = space.caller.seams.nowMs();
  }

  /**
   * Waits for the grant, until only `spareMs` are left of the call.
   * @param read - requests the keys' values with the grant
   * @returns those values, where the server has them; undefined without a grant
   * @throws the reason of the call's signal
   */
  async acquire(
    keys: readonly Located[],
    ttlMs: number,
    spareMs: number,
    read: boolean,
  ): Promise<Reply["results"]> {
    const { hex, nowMs } = this.#space.caller.seams;
    const id = hex(12);
    const fields = {
      id,
      keys: keys.map(({ keyspace, key }) => ({ keyspace, key: toJson(key) })),
      ttl: `${Math.ceil(Math.min(ttlMs, ttlMsMax))}ms`,
      // Against such a writer, a read is best made as late as possible.
      read: read && !this.#wasGranted,
      exclusive: this.#wasGranted,
    };
    let waited = false;
    try {
      while (this.#deadline.leftMs > spareMs) {
        const timeout = Math.ceil(Math.min(requestMsMax, this.#deadline.leftMs - spareMs));
        const body = { ...fields, age_ms: Math.floor(nowMs() - this.#startMs) };
        this.#id = id;
        const reply = await this.#send(body, { ...this.#deadline.call(), timeout });
        waited ||= reply.waited ?? reply.state === "waiting";
        if (reply.state === "granted") {
          this.#wasGranted = true;
          return reply.results ?? [];
        }
        this.#id = undefined;
        if (reply.state !== "waiting") break;
      }
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      // After a transient failure the server may have the reservation, so the commit or `release` names it.
      if (!error.retryable) this.#id = undefined;
    } finally {
      this.#contention.noteReservation(keys.map(idOf), waited);
    }
    return undefined;
  }

  /** @returns the id for a commit to carry, which releases the reservation */
  take(): string | undefined {
    const id = this.#id;
    this.#id = undefined;
    return id;
  }

  /** Returns at once. If the request fails, the reservation lapses. */
  release(): void {
    const id = this.take();
    if (id) this.#send({ id }, { timeout: ttlMsMax }).catch(() => {});
  }

  #send(body: object, options: CallOptions): Promise<Reply> {
    const { caller, path } = this.#space;
    return callJson(caller, jsonPost(`${path}/reservations`, body), options);
  }
}
