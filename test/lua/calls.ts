/** Generates calls of every function of Lua's libraries, as Lua expressions. @module */
import type { Random } from "#runtime";

/**
 * The usual arguments of each function. A letter is a kind of argument, and those after `|` are optional.
 */
const signatures: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "": {
    ...{ assert: "v|v", collectgarbage: "gn", error: "v|n", gcinfo: "", getmetatable: "v", ipairs: "t" },
    ...{ load: "f|s", loadstring: "s|s", next: "t|n", pairs: "t", pcall: "f|vv", rawequal: "vv" },
    ...{ rawget: "tn", rawset: "tnv", select: "n|vvv", setmetatable: "tt", tonumber: "D|B", tostring: "n" },
    ...{ type: "v", unpack: "t|nn", xpcall: "ff" },
  },
  string: {
    ...{ byte: "s|nn", char: "n|nn", dump: "f", find: "sp|nv", format: "Fnnn", gfind: "sp", gmatch: "sp" },
    ...{
      gsub: "sps|n",
      len: "s",
      lower: "s",
      match: "sp|n",
      rep: "sn",
      reverse: "s",
      sub: "sn|n",
      upper: "s",
    },
  },
  table: {
    ...{ concat: "t|snn", foreach: "tf", foreachi: "tf", getn: "t", insert: "tn|v", maxn: "t" },
    ...{ remove: "t|n", setn: "tn", sort: "t|f" },
  },
  math: {
    ...alike("n", "abs acos asin atan ceil cos cosh deg exp floor frexp log log10 modf rad randomseed"),
    ...alike("n", "sin sinh sqrt tan tanh"),
    ...alike("nn", "atan2 fmod ldexp max min mod pow"),
    random: "|nn",
  },
  bit: {
    ...alike("n", "bnot bswap tobit"),
    ...alike("nn", "arshift band bor bxor lshift rol ror rshift tohex"),
  },
  coroutine: { create: "f", resume: "c|v", running: "", status: "c", wrap: "f", yield: "|v" },
  struct: { pack: "Snnnn", size: "S", unpack: "Sb|n" },
  cjson: {
    ...{ decode: "J", encode: "v", encode_sparse_array: "|onn", new: "" },
    ...alike("|n", "decode_max_depth encode_max_depth encode_number_precision"),
    ...alike("|o", "decode_invalid_numbers encode_invalid_numbers encode_keep_buffer"),
  },
  cmsgpack: { pack: "v|v", unpack: "M", unpack_limit: "Mn|n", unpack_one: "M|n" },
  redis: {
    ...{ acl_check_cmd: "s", breakpoint: "", call: "C", debug: "v", error_reply: "s", log: "ns", pcall: "C" },
    ...{ replicate_commands: "", set_repl: "n", setresp: "n", sha1hex: "v", status_reply: "s" },
  },
};

function alike(signature: string, names: string): Record<string, string> {
  return Object.fromEntries(names.split(" ").map((name) => [name, signature]));
}

/** Such as `string.rep`, with its signature. */
export const functions: ReadonlyMap<string, string> = new Map(
  Object.entries(signatures).flatMap(([library, members]) =>
    Object.entries(members).map(([name, signature]): [string, string] => [
      library === "" ? name : `${library}.${name}`,
      signature,
    ]),
  ),
);

const powers = [7, 8, 15, 16, 24, 30, 31, 31, 31, 32, 32, 32, 33, 40, 52, 53, 62, 63, 63, 64];
const specialNumbers = ["0/0", "-(0/0)", "1/0", "-1/0", "1e308", "5e-324", "0.1", "1799150000123", "1e15"];
const texts = [
  ...["", "a", "Hello, World", "a\0b", "\xff\x80 \r\n", "12", "return 2^53", "%1%0", "OUT_OF_STOCK item 7"],
  ...["-code text\r\n", "word", " x", "x".repeat(120)],
];
const patterns = [
  "",
  "l",
  "%a+",
  "(l)(.)",
  "()",
  "^.-o",
  "%bxy",
  "%f[%w]%w",
  "[^%s]*",
  "(",
  "%",
  "[\x80-\xff]",
];
const luaFunctions = [
  ...["function(...) return ... end", "function() end", "function(a, b) return a > b end"],
  ...["function(a) error(a) end", "function() error({err = 'MINE x'}) end", "function() return missing end"],
  "function() error(setmetatable({}, {__index = {err = 7}})) end",
  "function(a) return redis.call('INCRBY', KEYS[1], 'x') end",
];
const structOptions = "b B h H l L T i I i1 i3 I5 i6 i7 i8 I8 i9 i16 I0 f d x s c2 c0 < > ! !2 !4 4".split(
  " ",
);

/** A literal for Latin-1 text. */
function quote(text: string): string {
  return `'${text.replace(/[^ -&(-[\]-~]/g, (byte) => `\\${`${byte.charCodeAt(0)}`.padStart(3, "0")}`)}'`;
}

export class Calls {
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  /** A call with boundary values, by one of the ways in which a script can reach the function. */
  of(path: string): string {
    const [required = "", optional = ""] = (functions.get(path) ?? "").split("|");
    const kinds = [...(required + optional.slice(0, this.#random.below(optional.length + 1)))];
    if (this.#random.chance(0.03)) kinds.pop();
    // A table as a key would make the order of keys depend on addresses.
    const wrongShare = path === "rawset" ? 0 : 0.04;
    const args = kinds.map((kind) => this.#argument(this.#random.chance(wrongShare) ? "v" : kind));
    const [library, name] = path.split(".");
    const all = args.join(", ");
    const forms = [`${path}(${all})`, `_G.${path}(${all})`, `loadstring('return ${path}(...)')(${all})`];
    if (library === "string") forms.push(`getmetatable('').__index.${name}(${all})`);
    if (library === "string" && args[0] !== undefined) forms.push(`(${args[0]}):${name}(${args.slice(1)})`);
    return this.#pick(forms);
  }

  /** An operation of the language itself, or a use of what a function has returned. */
  operation(): string {
    const [a, b] = [this.#number(), this.#number()];
    return this.#pick([
      `${a} % ${b}, ${a} / ${b}, ${a} * ${b}, ${a} .. ''`,
      `({[${a}] = 1, [${b}] = 2})[${a}], #{1, [${a}] = 1, [${b}] = 2}`,
      `ipairs({})({1, 2, [2^31] = 3, [-2^31] = 4}, ${a})`,
      `math.randomseed(${a}), math.random(), math.random(1e9), math.random(-5, 5)`,
      `cjson.new().encode_max_depth(${a}), cjson.new().encode({[${b}] = 1})`,
      `cmsgpack.unpack(cmsgpack.pack(${a}, {${b}}))`,
      `redis.call('SET', KEYS[1], ${a}), tonumber(redis.call('GET', KEYS[1])) == ${a}`,
      `(function() local n = 0 for i = ${a}, ${b}, 2^62 do n = i if i ~= 0 then break end end return n end)()`,
    ]);
  }

  /** A script's result, whose conversion to a reply is to be compared. */
  result(depth = 0): string {
    const inner = (): string => (depth < 3 ? this.result(depth + 1) : this.#number());
    const text = quote(this.#pick(texts.filter((one) => !one.includes("\xff"))));
    return this.#pick<() => string>([
      () => this.#number(),
      () => this.#pick(["true", "false", "nil", "cjson.null", "type", text]),
      () => `{${inner()}, ${inner()}, [4] = 4}`,
      () => `{${this.#pick(["err", "ok", "big_number", "set", "map", "double"])} = ${text}, 1}`,
      () => `{double = ${this.#pick(["1.5", "-0.25", "2^53", "1/0", "-1/0", "3"])}}`,
      () => `{verbatim_string = {format = ${this.#pick(["'txt'", "'a'", "'long'", "1"])}, string = ${text}}}`,
      () => `{${this.#pick(["set", "map"])} = {7, a = ${inner()}, [2^40] = ${inner()}}}`,
      () => `setmetatable({1}, {__index = function() return 'x' end})`,
      () => `redis.error_reply(${text})`,
    ])();
  }

  #argument(kind: string): string {
    const kinds: Readonly<Record<string, () => string>> = {
      // Only some C libraries parse the sign of NaN.
      n: () =>
        this.#random.chance(0.15) ? `(('%.17g'):format(${this.#number()}):gsub('-n', 'n'))` : this.#number(),
      v: () => this.#value(0),
      t: () => `keep(${this.#table(0)})`,
      s: () => quote(this.#pick(texts)),
      p: () => quote(this.#pick(patterns)),
      f: () => `(${this.#pick(luaFunctions)})`,
      c: () => `coroutine.create(${this.#pick(luaFunctions)})`,
      o: () => this.#pick(["true", "false", "'on'", "'null'"]),
      g: () => this.#pick(["'collect'", "'restart'", "'setpause'", "'setstepmul'"]),
      b: () => quote(this.#bytes(48)),
      B: () => this.#pick(["2", "8", "10", "16", "16", "36", "2^32 + 16", this.#number()]),
      C: () =>
        `${this.#pick(["'INCRBY', KEYS[1]", "'STRLEN'", "'MGET', KEYS[1]"])}, ${this.#pick(["7", "{}"])}`,
      D: () => quote(this.#pick(["", "", "-", " +", "0x", "-0X"]) + this.#repeat(22, () => this.#digit())),
      F: () => quote(this.#repeat(3, () => this.#directive())),
      J: () =>
        quote(`[${this.#digits()}, -${this.#digits()}.5e${this.#random.below(400)}, 0x${this.#digits()}]`),
      M: () => quote(this.#repeat(3, () => this.#message())),
      S: () => quote(this.#repeat(4, () => this.#pick(structOptions))),
    };
    return kinds[kind]?.() ?? "nil";
  }

  #number(): string {
    if (this.#random.chance(0.3)) return `(${this.#random.below(9) - 3})`;
    if (this.#random.chance(0.2)) return `(${this.#pick(specialNumbers)})`;
    const offset = this.#pick(["", "", " - 1", " + 1", " + 2", " - 0.5", " + 0.5", " + 65", " + 2^11"]);
    return `(${this.#pick(["", "", "-"])}2^${this.#pick(powers)}${offset})`;
  }

  #value(depth: number): string {
    if (this.#random.chance(0.4)) return this.#number();
    if (depth < 2 && this.#random.chance(0.6)) return this.#table(depth + 1);
    return this.#pick(["nil", "true", "false", quote(this.#pick(texts))]);
  }

  #table(depth: number): string {
    const list = this.#pick(["", "", "3, 1, 2, ", "'a', 'b', "]);
    const key = (): string => this.#pick([`[${this.#number()}] = `, `[${this.#number()}] = `, "k = ", ""]);
    return `{${list}${this.#repeat(2, () => `${key()}${this.#value(depth + 1)}, `)}}`;
  }

  #directive(): string {
    const flags = this.#random.chance(0.5) ? "" : this.#repeat(3, () => this.#pick([..."-+ #0"]));
    const width = this.#pick(["", "", "5", "24", "99"]);
    const precision = this.#pick(["", "", "", ".", ".3", ".22"]);
    return `${this.#pick(["", "%%", ":"])}%${flags}${width}${precision}${this.#pick([..."ddddiouxxXceEfgGqsy"])}`;
  }

  /** A value in MessagePack, mostly a number. */
  #message(): string {
    const numbers = {
      "\xcf": 8,
      "\xd3": 8,
      "\xce": 4,
      "\xd2": 4,
      "\xcb": 8,
      "\xca": 4,
      "\xd1": 2,
      "\xa9": 9,
    };
    const [type, bytes] = this.#pick([
      ...Object.entries(numbers),
      ["\xd9\x09", 9] as const,
      ["", 3] as const,
    ]);
    return this.#pick(["", "", "\x91", "\x81\x01", "\xdc\0\x01"]) + type + this.#bytes(bytes);
  }

  #bytes(count: number): string {
    const byte = (): number => this.#pick([0, 0, 2, 0x7f, 0x80, 0xcf, 0xff, this.#random.below(256)]);
    return String.fromCharCode(...Array.from({ length: count }, byte));
  }

  #digit(): string {
    return this.#pick([...(this.#random.chance(0.9) ? "01" : "79fFz ")]);
  }

  #digits(): string {
    return `1${this.#repeat(20, () => `${this.#random.below(10)}`)}`;
  }

  #repeat(countMax: number, part: () => string): string {
    return Array.from({ length: 1 + this.#random.below(countMax) }, part).join("");
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }
}
