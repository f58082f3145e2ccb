import {
  decodeTxnResponse,
  emptyTxn,
  encodeTxn,
  type KvCommand,
  type ShardDescriptor,
  type TxnResponse,
  type WriteResponse,
} from "#proto";
import { invariant, type Random } from "#runtime";
import { type ShardCluster, type TestRoutes, testKeyspace } from "./cluster.ts";

/** An idempotency key and its last response. */
interface KeyState {
  readonly id: string;
  lastResponse: TxnResponse | undefined;
}

/** A request in flight. Each has its own session, as if another router had sent it. */
interface Call {
  readonly state: KeyState;
  readonly session: string;
  deadlineMicros: number;
}

const statesMax = 40;

/**
 * Increments its own key with idempotency keys, and retries earlier requests, some while they are still in
 * flight. Each idempotency key must count once and always get the same response.
 */
export class Requester {
  readonly key: Uint8Array;
  readonly #cluster: ShardCluster;
  readonly #routes: TestRoutes;
  readonly #random: Random;
  readonly #states: KeyState[] = [];
  readonly #calls = new Set<Call>();
  #clockMicros = 0;
  /** Counts of the requests that were applied, that have an unknown outcome, and that were replayed. */
  done = 0;
  unsure = 0;
  replayed = 0;
  stopped = false;

  constructor(cluster: ShardCluster, routes: TestRoutes, key: Uint8Array) {
    this.#cluster = cluster;
    this.#routes = routes;
    this.#random = cluster.random.fork(`requester ${Buffer.from(key).toString("hex")}`);
    this.key = key;
  }

  get idle(): boolean {
    return this.#calls.size === 0;
  }

  start(): void {
    if (this.stopped) return;
    const known = this.#states[this.#random.below(2 * this.#states.length)];
    const state = known ?? { id: this.#newId(), lastResponse: undefined };
    if (known === undefined) this.#states.push(state);
    if (this.#states.length > statesMax) this.#states.shift();
    for (let copies = 1 + this.#random.below(2); copies > 0; copies--) {
      const call = { state, session: this.#random.hex(8), deadlineMicros: 0 };
      this.#calls.add(call);
      this.#renew(call);
      this.#send(call);
    }
    this.#cluster.clock.after(this.#random.below(150), () => this.start());
  }

  /** @param value - the final value of its key */
  check(value: string): void {
    const count = Number(value);
    const isRight = count >= this.done && count <= this.done + this.unsure;
    const about = `${this.done} ids were done, and perhaps ${this.unsure} more`;
    invariant(isRight, `key ${Buffer.from(this.key)}: ${count}, but ${about}`);
  }

  #newId(): string {
    const time = Math.floor(this.#cluster.clock.wallMicros() / 1000)
      .toString(16)
      .padStart(12, "0");
    return `${time.slice(0, 8)}-${time.slice(8)}-7000-8000-${this.#random.hex(6)}`;
  }

  #renew(call: Call): void {
    const now = Math.max(this.#clockMicros, this.#cluster.clock.wallMicros());
    call.deadlineMicros = now + 50_000 + this.#random.below(3_000_000);
  }

  #send(call: Call): void {
    if (!this.#calls.has(call)) return;
    const shard = this.#routes.lookup(this.key);
    const node = shard && this.#cluster.leaderOf(shard.id);
    const { deadlineMicros } = call;
    // Some responses are lost.
    const isLost = this.#random.chance(0.2);
    if (shard !== undefined && node !== undefined)
      this.#cluster.write(node, shard.id, this.#command(call, shard), (response) => {
        if (!isLost && this.#calls.has(call)) this.#onResponse(call, deadlineMicros, response);
      });
    else this.#routes.learn(this.#cluster.descriptors().values());
    this.#cluster.clock.after(60 + this.#random.below(300), () => this.#send(call));
  }

  #command({ state, session, deadlineMicros }: Call, shard: ShardDescriptor): KvCommand {
    const ops = [{ kind: "increment", key: this.key, by: 1 } as const];
    return {
      attempt: { session, sequence: 1, lowestUnanswered: 1, deadlineMicros },
      version: shard.epoch.version,
      keyspace: testKeyspace,
      key: this.key,
      operation: {
        kind: "txn",
        body: encodeTxn({ ...emptyTxn, then: ops }, (key) => key),
        id: state.id,
      },
    };
  }

  #onResponse(call: Call, deadlineMicros: number, { result, clockMicros }: WriteResponse): void {
    this.#clockMicros = Math.max(this.#clockMicros, clockMicros);
    if (result.kind === "epoch_mismatch") this.#routes.learn(result.current);
    if (result.kind === "deadline" && deadlineMicros === call.deadlineMicros) this.#renew(call);
    if (result.kind !== "evaluated") return;
    this.#calls.delete(call);
    if (result.replayed) this.replayed += 1;
    this.#record(call.state, decodeTxnResponse(result.response));
  }

  #record(state: KeyState, response: TxnResponse): void {
    const before = state.lastResponse;
    if (response.kind === "id_rejected") {
      invariant(response.reason === "expired", `id ${state.id}: ${response.reason}`);
      if (before === undefined) this.unsure += 1;
      state.lastResponse ??= response;
      return;
    }
    if (before === undefined) this.done += 1;
    else if (before.kind === "id_rejected") {
      // After a rejection, a response can only be the replay of an earlier duplicate.
      this.unsure -= 1;
      this.done += 1;
    } else {
      const [then, now] = [JSON.stringify(before), JSON.stringify(response)];
      invariant(then === now, `id ${state.id} was answered ${then}, then ${now}`);
    }
    state.lastResponse = response;
  }
}
