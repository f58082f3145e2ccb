import { createHash } from "node:crypto";
import { intOf } from "./c-values.ts";
import type { Frame, Library } from "./frame.ts";
import { narrow } from "./integers.ts";

const drawMax = 2 ** 31 - 1;

/** The constants of POSIX's `lrand48`. */
const rand48 = { multiplier: 0x5deece66dn, increment: 0xbn, lowBits: 0x330en };

/** Draws 31 bits at a time from hashes of a seed and a counter, so that no two seeds share a sequence. */
function* hashedDraws(seed: string): Generator<number, never> {
  for (let block = 0; ; block++) {
    const digest = createHash("sha512").update(`${seed}/${block}`).digest();
    for (let at = 0; at < digest.length; at += 4) yield digest.readUInt32LE(at) >>> 1;
  }
}

/** Redis's sequence after `math.randomseed`. */
function* rand48Draws(seed: number): Generator<number, never> {
  let state = (BigInt(seed >>> 0) << 16n) | rand48.lowBits;
  for (;;) {
    state = BigInt.asUintN(48, state * rand48.multiplier + rand48.increment);
    yield Number(state >> 17n);
  }
}

/** `math.random` and `math.randomseed`. The originals only check the arguments. */
export class RandomNumbers {
  #seed = "";
  #draws: Iterator<number, never> | undefined;

  constructor(library: Library) {
    library.replace("math.random", (frame, original) => this.#random(frame, original));
    library.replace("math.randomseed", (frame, original) => {
      original();
      this.#draws = rand48Draws(intOf(frame.number(1) ?? 0));
      return 0;
    });
  }

  /** Starts the sequence of a run. */
  reset(seed: string): void {
    this.#seed = seed;
    this.#draws = undefined;
  }

  #random(frame: Frame, original: () => number): number {
    this.#draws ??= hashedDraws(this.#seed);
    const fraction = (this.#draws.next().value % drawMax) / drawMax;
    const count = frame.size;
    narrow(frame, 1);
    narrow(frame, 2);
    original();
    if (count === 0) frame.push(fraction);
    else {
      const low = count === 1 ? 1 : intOf(frame.number(1) ?? 0);
      const high = intOf(frame.number(count) ?? 0);
      // The width of the interval overflows an `int` in Redis too.
      frame.push(Math.floor(fraction * ((high - low + 1) | 0)) + low);
    }
    return 1;
  }
}
