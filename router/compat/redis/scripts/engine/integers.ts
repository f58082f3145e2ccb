/** Gives the integers of Lua's standard libraries the 64 bits that they have in Redis (R134). @module */
import { unsupported } from "./abort.ts";
import { beforeNul, fitsInt, intOf, longOf, parseUnsignedLong, unsignedLongOf } from "./c-values.ts";
import type { Frame, Library } from "./frame.ts";
import { offsets } from "./machine.ts";

/** Maps a number beyond 32 bits to one that has the effect which the number has in Redis. */
type Narrowing = (number: number) => number;

/** A position or a count in a string. Every string is shorter than the result. */
const clamp: Narrowing = (number) => (longOf(number) < 0n ? -(2 ** 30) : 2 ** 30);

const reject: Narrowing = () => {
  throw unsupported("an offset beyond 32 bits");
};

/** The integer arguments of each function, by position. */
const integerArguments: Readonly<Record<string, Readonly<Record<number, Narrowing>>>> = {
  collectgarbage: { 2: intOf },
  error: { 2: intOf },
  select: { 1: intOf },
  unpack: { 2: intOf, 3: intOf },
  "string.byte": { 2: clamp, 3: clamp },
  "string.find": { 3: clamp },
  "string.gsub": { 4: intOf },
  "string.match": { 3: clamp },
  "string.rep": { 2: intOf },
  "string.sub": { 2: clamp, 3: clamp },
  "table.concat": { 3: intOf, 4: intOf },
  "table.remove": { 2: intOf },
  "math.ldexp": { 2: intOf },
  "cjson.decode_max_depth": { 1: intOf },
  "cjson.encode_max_depth": { 1: intOf },
  "cjson.encode_number_precision": { 1: intOf },
  "cjson.encode_sparse_array": { 2: intOf, 3: intOf },
  "cmsgpack.unpack_limit": { 2: clamp, 3: reject },
  "cmsgpack.unpack_one": { 2: reject },
  "struct.unpack": { 3: reject },
};

export function widenIntegers(library: Library): void {
  for (const [path, byPosition] of Object.entries(integerArguments)) {
    const narrowings = Object.entries(byPosition).map(([index, how]) => ({ index: Number(index), how }));
    library.replace(path, (frame, original) => {
      for (const { index, how } of narrowings) narrow(frame, index, how);
      return original();
    });
  }
  const { machine } = library;
  const ipairsIterator = machine.heap.word(machine.closure("ipairs") + offsets.closure.upvalue);
  library.replace(ipairsIterator, (frame, original) => {
    narrow(frame, 2);
    return original();
  });
  library.replace("table.insert", (frame, original) => {
    if (frame.size === 3) narrow(frame, 2);
    return original();
  });
  library.replace("string.char", (frame, original) => {
    for (let index = frame.size; index > 0; index--) narrow(frame, index);
    return original();
  });
  library.replace("math.frexp", (frame, original) => {
    original();
    // The engine's C library leaves this exponent uninitialised.
    if (!Number.isFinite(frame.number(1))) frame.set(frame.size, 0);
    return 2;
  });
  library.replace("string.format", format);
  library.replace("tonumber", toNumber);
  library.replace("string.dump", () => {
    throw unsupported("string.dump");
  });
}

/** An argument that is no number stays, so that the original function rejects it. */
export function narrow(frame: Frame, index: number, how: Narrowing = intOf): void {
  const number = frame.number(index);
  if (number !== undefined && !fitsInt(number)) frame.set(index, how(number));
}

function toNumber(frame: Frame, original: () => number): number {
  narrow(frame, 2);
  const base = Math.trunc(frame.number(2) ?? 10);
  original();
  if (frame.type(frame.size) !== "number") return 1;
  // The engine's C library takes a prefix without digits for 0.
  const isPrefix = frame.number(frame.size) === 0 && /x\s*$/i.test(beforeNul(frame.text(1) ?? ""));
  if (isPrefix) frame.push(undefined);
  else if (base !== 10) frame.set(frame.size, Number(parseUnsignedLong(frame.text(1) ?? "", base)));
  return 1;
}

const directives = /%(?:%|([-+ #0]{0,5})([1-9]\d?)?(?:\.(\d{0,2}))?(.?))/gs;
const radixes: Readonly<Record<string, number>> = { d: 10, i: 10, u: 10, o: 8, x: 16, X: 16 };

/** Turns each integer that the engine would print wrongly into a string, and its directive into `%s`. */
function format(frame: Frame, original: () => number): number {
  const template = frame.text(1) ?? "";
  let index = 1;
  let rewritten = "";
  let end = 0;
  for (const match of template.matchAll(directives)) {
    const [directive, flags = "", width = "0", precision, letter = ""] = match;
    if (directive === "%%") continue;
    index++;
    const number = letter === "c" || Object.hasOwn(radixes, letter) ? frame.number(index) : undefined;
    if (number === undefined || (number >= 0 && fitsInt(number))) continue;
    if (letter === "c") {
      narrow(frame, index, () => 0);
      continue;
    }
    const digitsMin = precision === undefined ? undefined : Number(precision);
    frame.set(index, printInteger(number, { flags, width: Number(width), digitsMin, letter }));
    rewritten += `${template.slice(end, match.index)}%s`;
    end = match.index + directive.length;
  }
  if (end > 0) frame.set(1, rewritten + template.slice(end));
  return original();
}

interface Directive {
  readonly flags: string;
  readonly width: number;
  readonly digitsMin: number | undefined;
  readonly letter: string;
}

/** C's `printf` of a `long` or an `unsigned long`. */
function printInteger(number: number, { flags, width, digitsMin, letter }: Directive): string {
  const isSigned = letter === "d" || letter === "i";
  const value = isSigned ? longOf(number) : unsignedLongOf(number);
  const magnitude = value < 0n ? -value : value;
  let digits = (value === 0n ? "" : magnitude.toString(radixes[letter])).padStart(digitsMin ?? 1, "0");
  let prefix = "";
  if (value < 0n) prefix = "-";
  else if (isSigned) prefix = ["+", " "].find((sign) => flags.includes(sign)) ?? "";
  else if (flags.includes("#") && letter === "o" && !digits.startsWith("0")) prefix = "0";
  else if (flags.includes("#") && radixes[letter] === 16 && value !== 0n) prefix = "0x";
  const isLeft = flags.includes("-");
  if (flags.includes("0") && !isLeft && digitsMin === undefined)
    digits = digits.padStart(width - prefix.length, "0");
  const text = letter === "X" ? (prefix + digits).toUpperCase() : prefix + digits;
  return isLeft ? text.padEnd(width) : text.padStart(width);
}
