import { encode, FieldReader, metaTags } from "#proto";
import { type Cancel, type Clock, untilNextMultiple } from "#runtime";
import type { Engine } from "#storage";

/** `[wall clock in ms, [[size in ms, age in ms], …]]` */
const row = Uint8Array.of(metaTags.nodeClock);
const observeEveryMs = 500;
const storeEveryMs = 300_000;
/** The smallest change of the wall clock against the monotonic one that counts as a step. */
const stepMsMin = 1_000;
/**
 * The shortest gap between the stored time and a start that counts as a step. The stored time may be
 * `storeEveryMs` old.
 */
const gapMsMin = 2 * storeEveryMs;
/** Beyond this number, the smallest step is dropped. */
const stepsMax = 32;

interface Step {
  /** Negative for a step back. */
  readonly sizeMs: number;
  /** On the monotonic clock. */
  readonly atMs: number;
}

interface Stored {
  readonly wallMs: number;
  readonly steps: readonly { readonly sizeMs: number; readonly ageMs: number }[];
}

/** @throws ProtocolError */
function readStored(engine: Pick<Engine, "get">): Stored | undefined {
  const value = engine.get("meta", row);
  if (value === undefined) return undefined;
  const f = FieldReader.of(value, "clock steps");
  const wallMs = f.number();
  const steps = f.list((element) => {
    const step = new FieldReader(element, "clock step");
    return { sizeMs: step.number(), ageMs: step.number() };
  });
  return { wallMs, steps };
}

/**
 * The last wall time that the node has stored.
 * @throws ProtocolError
 */
export function readStoredMicros(engine: Pick<Engine, "get">): number | undefined {
  const stored = readStored(engine);
  return stored && stored.wallMs * 1_000;
}

/**
 * Records the steps of a node's wall clock against its monotonic clock, which is the second source of time
 * for whatever is deleted by age (R113). The time between two runs counts as a step too, because no monotonic
 * clock has measured it.
 */
export class ClockSteps {
  readonly #engine: Engine;
  readonly #clock: Clock;
  #cancel: Cancel;
  #steps: Step[];
  /** The wall clock minus the monotonic clock at the last reading. */
  #offsetMs: number;
  /** When the wall time is stored next, on the monotonic clock. A step makes it due at once. */
  #storeAtMs = Number.NEGATIVE_INFINITY;

  /** @throws ProtocolError */
  constructor(engine: Engine, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
    const nowMs = clock.nowMs();
    const wallMs = clock.wallMicros() / 1_000;
    const stored = readStored(engine);
    this.#offsetMs = wallMs - nowMs;
    this.#steps = stored?.steps.map(({ sizeMs, ageMs }) => ({ sizeMs, atMs: nowMs - ageMs })) ?? [];
    const gapMs = wallMs - (stored?.wallMs ?? wallMs);
    if (Math.abs(gapMs) >= gapMsMin) this.#add({ sizeMs: gapMs, atMs: nowMs });
    this.#cancel = clock.after(0, () => this.#tick());
  }

  /**
   * How far the wall clock is ahead of the earliest time that it has followed in the last `withinMs` of
   * running time. An earlier step back offsets no step forward, because it may have been a correction.
   */
  steppedMs(withinMs: number): number {
    const nowMs = this.#observe();
    let aheadMs = 0;
    for (const { sizeMs, atMs } of this.#steps)
      if (nowMs - atMs < withinMs) aheadMs = Math.max(0, aheadMs + sizeMs);
    return aheadMs < stepMsMin ? 0 : aheadMs;
  }

  close(): void {
    this.#cancel();
  }

  /** @returns the monotonic time */
  #observe(): number {
    const nowMs = this.#clock.nowMs();
    const offsetMs = this.#clock.wallMicros() / 1_000 - nowMs;
    const sizeMs = offsetMs - this.#offsetMs;
    this.#offsetMs = offsetMs;
    if (Math.abs(sizeMs) >= stepMsMin) this.#add({ sizeMs, atMs: nowMs });
    return nowMs;
  }

  #add(step: Step): void {
    this.#steps.push(step);
    this.#storeAtMs = step.atMs;
    if (this.#steps.length <= stepsMax) return;
    const sizes = this.#steps.map(({ sizeMs }) => Math.abs(sizeMs));
    this.#steps.splice(sizes.indexOf(Math.min(...sizes)), 1);
  }

  #tick(): void {
    const nowMs = this.#observe();
    if (nowMs >= this.#storeAtMs) this.#store(nowMs);
    this.#cancel = this.#clock.after(untilNextMultiple(this.#clock, observeEveryMs), () => this.#tick());
  }

  /** A write that is lost or fails only makes the next start count a longer gap, so it needs no sync. */
  #store(nowMs: number): void {
    this.#storeAtMs = nowMs + storeEveryMs;
    const steps = this.#steps.map(({ sizeMs, atMs }) => [sizeMs, nowMs - atMs]);
    const batch = this.#engine.batch();
    batch.put("meta", row, encode([nowMs + this.#offsetMs, steps]));
    this.#engine.write(batch, { sync: false }, () => {});
  }
}
