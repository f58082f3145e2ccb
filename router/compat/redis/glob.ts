import { ReplyError } from "./reply.ts";

/** Enough for the longest key, if each of its bytes is a set like `[aA]`. */
export const patternBytesMax = 16_384;

/** A Redis glob pattern: `*`, `?`, `[a-c]`, `[^a]`, and `\` to escape a character. */
export interface Glob {
  /** The literal prefix of every match. */
  readonly prefix: Uint8Array;
  matches(key: Uint8Array): boolean;
  /** An upper bound on the steps of `matches`, each a few nanoseconds. */
  stepsFor(key: Uint8Array): number;
}

/** Matches one byte that is in one of the ranges, or with `isInverted` in none. */
interface Part {
  readonly ranges: readonly (readonly [from: number, to: number])[];
  readonly isInverted: boolean;
}

const anyByte: Part = { ranges: [], isInverted: true };
const star = 42;
const question = 63;
const open = 91;
const close = 93;
const backslash = 92;
const caret = 94;
const dash = 45;

/** @throws ReplyError */
export function checkPatternBytes(bytes: number): void {
  if (bytes > patternBytesMax) throw new ReplyError(`ERR a pattern is limited to ${patternBytesMax} bytes`);
}

/** @throws ReplyError if the pattern is too long */
export function readGlob(pattern: Uint8Array): Glob {
  checkPatternBytes(pattern.length);
  const parts: Part[] = [];
  /** For each star, the number of parts before it. */
  const stars: number[] = [];
  const prefix: number[] = [];
  for (let at = 0; at < pattern.length; at++) {
    const byte = pattern[at] ?? 0;
    if (byte === star) stars.push(parts.length);
    else if (byte === question) parts.push(anyByte);
    else if (byte === open) {
      const set = readSet(pattern, at + 1);
      parts.push(set);
      at = set.end;
    } else {
      if (byte === backslash && at + 1 < pattern.length) at += 1;
      const wanted = pattern[at] ?? 0;
      if (prefix.length === parts.length && stars.length === 0) prefix.push(wanted);
      parts.push({ ranges: [[wanted, wanted]], isInverted: false });
    }
  }
  return { prefix: Uint8Array.from(prefix), ...automatonOf(parts, stars) };
}

/**
 * The shift-and algorithm, which never backtracks. Bit `n` of the state is set while the first `n` parts
 * match the bytes so far, so a byte takes one step for every 32 parts.
 */
function automatonOf(parts: readonly Part[], stars: readonly number[]): Omit<Glob, "prefix"> {
  const words = (parts.length >> 5) + 1;
  const entered = enteredBits(parts, words);
  /** The bits that stay set whatever the byte. */
  const kept = new Int32Array(words);
  for (const bit of stars) kept[bit >> 5] = (kept[bit >> 5] ?? 0) | (1 << bit);
  const state = new Int32Array(words);
  const matches = (key: Uint8Array): boolean => {
    if (key.length < parts.length) return false;
    state.fill(0);
    state[0] = 1;
    for (const byte of key) {
      let carry = 0;
      for (let word = 0; word < words; word++) {
        const bits = state[word] ?? 0;
        const advanced = ((bits << 1) | carry) & (entered[byte * words + word] ?? 0);
        state[word] = advanced | (bits & (kept[word] ?? 0));
        carry = bits >>> 31;
      }
    }
    return ((state[words - 1] ?? 0) & (1 << parts.length)) !== 0;
  };
  return { matches, stepsFor: ({ length }) => (length < parts.length ? 1 : length * words) };
}

/** For each byte, `words` words with the bit after each part that matches it. */
function enteredBits(parts: readonly Part[], words: number): Int32Array {
  const entered = new Int32Array(256 * words);
  const inverted = new Int32Array(words);
  for (const [at, { ranges, isInverted }] of parts.entries()) {
    const word = (at + 1) >> 5;
    const bit = 1 << (at + 1);
    if (isInverted) inverted[word] = (inverted[word] ?? 0) | bit;
    for (const [from, to] of ranges)
      for (let i = from * words + word; i <= to * words + word; i += words)
        entered[i] = (entered[i] ?? 0) | bit;
  }
  return entered.map((bits, i) => bits ^ (inverted[i % words] ?? 0));
}

/**
 * @param start - the index after `[`
 * @returns the set, and the index of `]` or of the end of the pattern
 */
function readSet(pattern: Uint8Array, start: number): Part & { readonly end: number } {
  const isInverted = pattern[start] === caret;
  const ranges: [from: number, to: number][] = [];
  let at = isInverted ? start + 1 : start;
  for (; at < pattern.length && pattern[at] !== close; at++) {
    const isEscaped = pattern[at] === backslash && at + 1 < pattern.length;
    if (isEscaped) at += 1;
    const from = pattern[at] ?? 0;
    const isRange = !isEscaped && pattern[at + 1] === dash && at + 2 < pattern.length;
    if (isRange) at += 2;
    const to = isRange ? (pattern[at] ?? 0) : from;
    ranges.push([Math.min(from, to), Math.max(from, to)]);
  }
  return { ranges, isInverted, end: at };
}
