import { badParameter, type KvorumError } from "../../base/errors.ts";
import type { Seams } from "../../base/seams.ts";

const advice =
  "await every read before the callback returns; forEach(async …) does not, for…of and Promise.all do";

/** A promise that takes its result from `source`, which is called whenever the promise gets a handler. */
class OnDemand<T> extends Promise<T> {
  readonly #source: (isAwaited: boolean) => Promise<T>;

  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  constructor(source: (isAwaited: boolean) => Promise<T>) {
    super(() => {});
    this.#source = source;
  }

  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    const next = this.#source(!!onValue).then(onValue, onError);
    if (onValue) return next;
    // `read.catch(…)` awaits the read only if its own result is awaited.
    return new OnDemand((isAwaited) => {
      void this.#source(isAwaited);
      return next;
    });
  }
}

/**
 * Keeps a run from committing while a part of its callback is still at work (R67). Such a part shows in two
 * ways: it awaits a read when the callback returns, or it uses `tx` afterwards. A read that nothing awaits is
 * harmless.
 */
export class TxGate {
  /**
   * `abandoned`: the callback left awaited reads behind, so the run fails with an error of its own. The code
   * behind those reads may continue without effect, because an exception there would be an unhandled
   * rejection.
   */
  #state: "open" | "ended" | "abandoned" = "open";
  #failure: KvorumError | undefined;
  /** The reads in flight, and whether each is awaited. The promises never reject. */
  readonly #reads = new Map<Promise<unknown>, boolean>();

  get hasReads(): boolean {
    return this.#reads.size > 0;
  }

  /** @throws KvorumError `bad_parameter` if the callback has returned */
  checkOpen(): void {
    if (this.#state !== "ended") return;
    this.#failure = badParameter(`the transaction has ended: ${advice}`);
    throw this.#failure;
  }

  /**
   * Tracks a read, or the work of a codec.
   * @param isLazy - the read starts only when it is awaited
   */
  read<T>(work: () => Promise<T>, isLazy = false): Promise<T> {
    let started: { readonly result: Promise<T>; readonly ended: Promise<unknown> } | undefined;
    const start = (isAwaited: boolean): Promise<T> => {
      if (!started) {
        const result = work();
        const end = (): boolean => this.#reads.delete(ended);
        const ended: Promise<unknown> = result.then(end, end);
        started = { result, ended };
      } else if (!isAwaited || !this.#reads.has(started.ended)) return started.result;
      this.#reads.set(started.ended, isAwaited);
      return started.result;
    };
    if (!isLazy) void start(false);
    return new OnDemand(start);
  }

  /** @param hasReturned - false if the callback was given up, and still receives its own exceptions */
  close(hasReturned: boolean): void {
    if (this.#state !== "open") return;
    const awaited = hasReturned ? [...this.#reads.values()].filter(Boolean).length : 0;
    this.#state = awaited ? "abandoned" : "ended";
    if (awaited)
      this.#failure = badParameter(
        `transaction: the callback returned with ${awaited} pending reads: ${advice}`,
      );
  }

  /**
   * Waits for the reads in flight, and then for the code that the last reads have resumed.
   * @throws KvorumError `bad_parameter` if the run must not commit
   */
  async checkComplete({ soon }: Pick<Seams, "soon">): Promise<void> {
    if (!this.#failure) {
      await Promise.all(this.#reads.keys());
      await new Promise<void>((resolve) => (soon ? soon(resolve) : resolve()));
    }
    if (this.#failure) throw this.#failure;
  }
}
