/** Lua expressions that the differential test does not draw at random. @module */

/** These must have Redis's result. An error that writes nothing is not enough. */
export const ordinaryCalls: readonly string[] = [
  "string.format('%d %i %5d %020d %x %X %o %u', 1799150000123, -2^53, 2^31, 2^40, 2^48, -1, 2^33, 2^63)",
  "('%d'):format(1799150000123), ('%d'):format('1799150000123456'), ('%.0f'):format(2^53)",
  "loadstring([[return string.format('%d', 2^40)]])()",
  "_G.redis.call('SET', KEYS[1], 1799150000123456), redis.call('GET', KEYS[1])",
  "loadstring([[return redis.call('INCRBY', KEYS[1] .. 'n', 2^53 - 1)]])(), redis.call('DEL', KEYS[1] .. 'n')",
  "tonumber('1a2e5c1e07b', 16), tonumber('ffffffffffffffff', 16), tonumber('zzzzzzzzzz', 36), 0x1a2e5c1e07b",
  "struct.pack('>I8i8Ll', 2^53, -1799150000123, 2^63, -2), struct.size('lLT')",
  "struct.unpack('>I8<i6lBc0s', struct.pack('>I8<i6lBc0s', 2^53, -1799150000123, 2^40, 2, 'ab', 'c'))",
  "cmsgpack.pack(1799150000123, -2^53, {[2^40] = 2^62}), cmsgpack.unpack(cmsgpack.pack({id = 2^53}))",
  "cmsgpack.unpack('\\207' .. ('\\255'):rep(8))",
  "cjson.encode({at = 1799150000123}), cjson.decode('[9007199254740993]')",
  "cjson.encode({{[1799150000123] = 1, [1799150000124] = 2}, {1}}), cjson.encode_sparse_array()",
  "('abc'):sub(2, 2^53), ('abc'):sub(-2^40), ('abc'):sub(1, math.huge), ('abc'):find('b', 2^32)",
  "({[1799150000123] = 'a'})[1799150000123], table.maxn({[2^40] = 1}), math.floor(1799150000123 / 1000)",
  "bit.band(1799150000123, 0xffff), bit.tohex(2^32 + 5), 1799150000123 % 60000",
  "math.randomseed(1799150000123), math.random(), math.random(100), math.random(0, 2^31 - 2)",
  "redis.error_reply('OUT_OF_STOCK item 7'), redis.error_reply('lower case'), redis.error_reply('one')",
  "pcall(function() return missing end)",
  "pcall(redis.sha1hex)",
  "math.frexp(math.huge)",
  "tonumber('0x'), tonumber('0x', 16), tonumber('0x0'), tonumber('0x', 36)",
  "pcall(error, {err = 'MINE x'})",
  "xpcall(function() redis.call('INCRBY', KEYS[1], 'x') end, function(e) return e.err end)",
  "pcall(error, 'x', 4), pcall(error, 'x', 6), pcall(error, 'x', 7)",
  "#ARGV, (function() local r = redis.call('MGET', KEYS[1], KEYS[1], KEYS[1]) r[2] = nil return #r end)()",
];

/** Whole scripts, which must have Redis's reply. */
export const ordinaryScripts: readonly string[] = [
  "return redis.error_reply('OUT_OF_STOCK item 7')",
  "return redis.sha1hex()",
  "\nredis.call('INCRBY', KEYS[1], 'x')",
  "error({err = 'custom text'})",
  "error('MINE x', 0)",
  "return string.format('%d', {})",
  "return select('#', ...)",
  "return {{big_number = '123456789012345678901234567890'}, {verbatim_string = {format = 'txt', string = 'a'}}}",
  "return {{double = 1.5}, {map = {a = 1}}, {set = {b = true}}, {set = 'no table', 7}}",
];

/** A recursive construct. */
export interface Nesting {
  /** The statements that nest it `N` deep. They end with `return`. */
  readonly source: string;
  /** Up to this depth, the result must be Redis's. */
  readonly depth: number;
  /** Redis's limit, or a great depth if it has none. */
  readonly limit: number;
}

const recursion = (step: string): string =>
  `local function f(n) if n == 0 then return 7 end ${step} end return f(N)`;
const syntax = (open: string, middle: string, close: string, start = "return "): string =>
  `return assert(loadstring('${start}' .. ('${open}'):rep(N) .. '${middle}' .. ('${close}'):rep(N)))() ~= 0`;
const tables = "local t = 7 for i = 1, N do t = {t} end";
const unwrap = "local n = 0 while type(t) == 'table' do t, n = t[1] or t.a, n + 1 end return t, n";
const cCalls = (step: string): Nesting => ({ source: recursion(step), depth: 190, limit: 200 });
const levels = (source: string): Nesting => ({ source, depth: 180, limit: 200 });

export const nestings: Readonly<Record<string, Nesting>> = {
  "JSON arrays": {
    source: `local t = cjson.decode(('['):rep(N) .. 7 .. (']'):rep(N)) ${unwrap}`,
    depth: 1001,
    limit: 1000,
  },
  "JSON objects without cjson's limit": {
    source: `cjson.decode_max_depth(1e6) local t = cjson.decode(('{"a":'):rep(N) .. 7 .. ('}'):rep(N)) ${unwrap}`,
    depth: 2000,
    limit: 4000,
  },
  "cjson.encode": { source: `${tables} return cjson.encode(t)`, depth: 1001, limit: 1000 },
  "cjson.encode without its limit": {
    source: `cjson.encode_max_depth(1e6) ${tables} return #cjson.encode(t)`,
    depth: 2000,
    limit: 8000,
  },
  "cmsgpack.pack": { source: `${tables} return cmsgpack.pack(t)`, depth: 100, limit: 16 },
  "cmsgpack.unpack": {
    source: `local t = cmsgpack.unpack(('\\145'):rep(N) .. '\\7') ${unwrap}`,
    depth: 2000,
    limit: 4000,
  },
  parentheses: levels(syntax("(", "7", ")")),
  constructors: levels(syntax("{", "7", "}")),
  operators: levels(syntax("1 .. ", "7", "")),
  blocks: levels(syntax("do ", "return 7", " end", "")),
  functions: { source: syntax("function() return ", "7", " end"), depth: 90, limit: 100 },
  calls: { source: recursion("return 1 + f(n - 1)"), depth: 16_000, limit: 16_384 },
  pcall: cCalls("return select(2, pcall(f, n - 1))"),
  xpcall: cCalls("return select(2, xpcall(function() return f(n - 1) end, function() return n end))"),
  gsub: cCalls("return (('a'):gsub('a', function() return f(n - 1) end))"),
  sort: cCalls("local r table.sort({1, 2}, function() r = f(n - 1) end) return r"),
  foreach: cCalls("return table.foreach({1}, function() return f(n - 1) end)"),
  __index: cCalls("return setmetatable({}, {__index = function() return f(n - 1) end}).a"),
  __concat: cCalls("return setmetatable({}, {__concat = function() return f(n - 1) end}) .. 1"),
  __tostring: cCalls("return tostring(setmetatable({}, {__tostring = function() return f(n - 1) end}))"),
  "coroutine.resume": cCalls("return select(2, coroutine.resume(coroutine.create(f), n - 1))"),
  "coroutine.wrap": cCalls("return coroutine.wrap(f)(n - 1)"),
  load: cCalls("local r load(function() r = r or f(n - 1) end) return r"),
  "chains of __index": {
    source: "local t = {a = 7} for i = 1, N do t = setmetatable({}, {__index = t}) end return t.a",
    depth: 200,
    limit: 100,
  },
  patterns: { source: "return #('a'):rep(N):match(('a?'):rep(N))", depth: 2000, limit: 20_000 },
  captures: { source: "return ('a'):match(('('):rep(N) .. 'a' .. (')'):rep(N))", depth: 64, limit: 32 },
  "results of unpack": { source: "return select('#', unpack({}, 1, N))", depth: 8001, limit: 8000 },
  "garbage collection": { source: `${tables} collectgarbage() ${unwrap}`, depth: 20_000, limit: 20_000 },
  "JSON within gsub": {
    source: recursion("return (('a'):gsub('a', function() return f(n - 1) end))").replace(
      "return 7",
      "return #cjson.encode(cjson.decode(('['):rep(1000) .. 7 .. (']'):rep(1000)))",
    ),
    depth: 190,
    limit: 200,
  },
};
