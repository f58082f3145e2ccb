import { readFileSync } from "node:fs";
import { LuaWasmModule } from "lua-redis-wasm";
import { describe, expect, it } from "vitest";
import { type Batch, type ReadKey, type Step, scriptLimits } from "./batch.ts";
import { evaluateBatch, type TimeLimit } from "./evaluator.ts";
import { Lua } from "./lua.ts";

const engine = readFileSync(new URL(LuaWasmModule.defaultWasmPath()));
const lua = new Lua(engine);

const unlimited: TimeLimit = (run) => {
  run();
  return true;
};
const script = (source: string): Step[] => [{ kind: "script", source, sha: "SHA", keys: [], args: [] }];
const key = (name: string, value?: string, denials = {}): ReadKey => ({
  key: name,
  stored: value === undefined ? undefined : { value, contentType: "a/b", expiresMs: 9_000 },
  denials: { read: undefined, write: undefined, ...denials },
});

function evaluate(
  sources: readonly string[],
  keys = [key("a", "1"), key("b")],
  limit = unlimited,
  { seed = "1", state = lua } = {},
) {
  const batch: Batch = {
    jobs: sources.map(script),
    keys,
    wallMicros: 5_000_000,
    seed,
    valueBytesMax: 2 ** 20,
  };
  const { results, commits, missingKey } = evaluateBatch(state, batch, limit);
  return {
    replies: results.map((result) => (result.kind === "done" ? result.replies[0] : result.error)),
    writes: commits
      .flat()
      .map((op) => [
        op.kind,
        `${op.key}`,
        ...("value" in op ? [`${op.value}`] : []),
        ...("lifetime" in op ? [op.lifetime] : []),
      ]),
    missingKey,
  };
}

describe("R127: a batch", () => {
  it("runs its scripts in order, and each writes a key once", () => {
    const { replies, writes } = evaluate(
      Array(3).fill("redis.call('INCR', 'a') return redis.call('INCR', 'a')"),
    );
    expect(replies).toEqual([3, 5, 7]);
    expect(writes).toEqual(["3", "5", "7"].map((value) => ["put", "a", value, { kind: "kept" }]));
  });

  it("leaves a new TTL relative, for the leader's clock", () => {
    const { replies, writes } = evaluate(["redis.call('PEXPIRE', 'a', 70) return redis.call('PTTL', 'a')"]);
    expect([replies, writes]).toEqual([[70], [["touch", "a", { kind: "for", ms: 70 }]]]);
  });

  it("stops before a script that needs another key, even if that catches the error", () => {
    const needy = "redis.call('DEL', 'a') pcall(redis.call, 'GET', 'c') return 2";
    expect(evaluate(["return 1", needy, "return 3"])).toEqual({ replies: [1], writes: [], missingKey: "c" });
  });

  it("keeps the writes before a script's own error, as Redis does", () => {
    expect(evaluate(["redis.call('DEL', 'a')\nerror('stop')"])).toMatchObject({
      replies: [{ error: "ERR user_script:2: stop script: SHA, on @user_script:2." }],
      writes: [["delete", "a"]],
    });
  });

  it("deletes an absent key, which key history records (R78)", () => {
    expect(evaluate(["return redis.call('DEL', 'b')"])).toMatchObject({
      replies: [0],
      writes: [["delete", "b"]],
    });
  });

  it("writes a key that was created and deleted, so that WATCH notices", () => {
    const { writes } = evaluate(["redis.call('SET', 'b', 1)", "redis.call('DEL', 'b')"]);
    expect(writes.map(([kind]) => kind)).toEqual(["put", "delete"]);
  });
});

describe("R134: a script", () => {
  it("prints integers of 64 bits", () => {
    expect(evaluate(["redis.call('SET', 'a', ('%d'):format(1799150000123))"]).writes).toMatchObject([
      ["put", "a", "1799150000123", expect.anything()],
    ]);
  });

  it("passes numbers to commands with the digits of Redis 7.4", () => {
    const texts = ["0.1", "1e+100", "-1.5e-7", "0.000001", "4611686018427387904", "123456789.125", "-inf"];
    const sources = texts.map(
      (text) => `redis.call('SET', 'a', tonumber('${text}')) return redis.call('GET', 'a')`,
    );
    expect(evaluate(sources).replies).toEqual(texts);
  });

  it("catches the errors that Redis also gives for an integer", () => {
    const sources = ["1.5", "9223372036854775808"].flatMap((text) => [
      `return redis.pcall('INCRBY', 'a', '${text}').err`,
      `redis.call('SET', 'b', '${text}') return redis.pcall('INCR', 'b').err`,
    ]);
    expect(evaluate(sources).replies).toEqual(Array(4).fill("ERR value is not an integer or out of range"));
  });

  it("does not end with a plain command of its MULTI that exceeds a limit", () => {
    const steps: Step[] = [{ kind: "command", args: ["INCRBY", "a", `${2 ** 53}`] }, ...script("return 1")];
    const batch = { jobs: [steps], keys: [key("a")], wallMicros: 0, seed: "", valueBytesMax: 1 };
    expect(evaluateBatch(lua, batch, unlimited).results).toEqual([
      { kind: "done", replies: [{ error: "ERR value is not an integer or out of range" }, 1] },
    ]);
  });

  it("writes nothing if the C stack overflows, and the next one runs", () => {
    const state = new Lua(engine, 64 * 1024);
    const decode = (depth: number): string =>
      `pcall(cjson.decode, ('['):rep(${depth}) .. (']'):rep(${depth})) return redis.call('INCR', 'a')`;
    expect(evaluate([decode(600), decode(10)], undefined, unlimited, { state })).toMatchObject({
      replies: ["ERR the script nests too deeply for the stack; nothing was written", 2],
      writes: [["put", "a", "2", { kind: "kept" }]],
    });
  });
});

/** Catches the error of joining strings of 24 MiB. From 2 GiB on, the allocator rejects the size itself. */
function concatenation(count: number): string {
  const join = (times: number): string => `loadstring('local s = ... return s' .. ('..s'):rep(${times - 1}))`;
  return `pcall(${join(count)}, ${join(24)}(('x'):rep(2^20)))`;
}

describe("R128: a script", () => {
  it.each([
    ["memory", "local s = string.rep('x', 2^30)"],
    ["memory", "local t = {} for i = 1, 1e9 do t[i] = string.rep('x', 1e6) .. i end"],
    ["reply exceeds", "return string.rep('x', 5e6)"],
    ["levels", "local t = {} t[1] = t return t"],
    ["values of the script's keys", "for i = 1, 5 do redis.call('SET', i, string.rep('x', 2^20)) end"],
    ["setresp", "redis.setresp(3)"],
    ["memory", concatenation(90)],
    ["memory", concatenation(180)],
    ["stack", "local function f() return 1 + f() end xpcall(f, function() end)"],
    ["stack", "local function f() pcall(f) end f()"],
    ["Unknown Redis command", "pcall(redis.pcall, 'HSET', 'h', 'f', 1)"],
    ["beyond 64 bits", "pcall(cmsgpack.pack, {1e20})"],
    ["keys of 2\\^31", "pcall(cjson.encode, {{[2^40] = 1}, {[3] = 1}})"],
    [
      "arguments",
      "local s = ('x'):rep(2^20) local t = {} for i = 1, 65 do t[i] = s end redis.pcall(unpack(t))",
    ],
    ["format of struct", "pcall(struct.size, ('x'):rep(1e5))"],
    ["2\\^53", "redis.pcall('INCRBY', 'a', 2^53)"],
    ["2\\^53", "redis.call('INCRBY', 'a', 2^53 - 1)"],
    ["2\\^53", "redis.call('SET', 'a', '9007199254740993') pcall(redis.call, 'DECR', 'a')"],
    ["max_value_bytes", "redis.pcall('SET', 'a', ('x'):rep(2^20 + 1))"],
    ["max_value_bytes", "redis.pcall('APPEND', 'a', ('x'):rep(2^20))"],
    ["one byte", "redis.pcall('GET', '')"],
    ["the limit is 4096", "redis.pcall('DEL', ('k'):rep(4097))"],
    ["values exceed", "redis.call('SET', 1, ('x'):rep(2^20)) redis.pcall('MGET', 1, 1, 1, 1, 1)"],
    ["MSETNX", "redis.pcall('MSETNX', ('\\1'):rep(7000):byte(1, -1))"],
    ["IFDEQ", "redis.pcall('DELEX', 'a', 'IFDEQ', 'x')"],
    ["string.dump", "pcall(string.dump, function() end)"],
  ])("writes nothing beyond the limit of %s: %s", (cause, source) => {
    const keys = ["a", "b", "1", "2", "3", "4", "5"].map((name) => key(name));
    const { replies, writes } = evaluate(
      ["redis.call('SET', 'b', 1)", `redis.call('SET', 'a', 1) ${source}`],
      keys,
    );
    expect(replies).toEqual([null, expect.stringMatching(`^ERR .*${cause}.*; nothing was written$`)]);
    expect(writes.map(([, name]) => name)).toEqual(["b"]);
  });

  it("writes nothing after the time limit", () => {
    expect(evaluate(["redis.call('DEL', 'a')"], undefined, () => false)).toMatchObject({
      replies: [`ERR the script ran for more than ${scriptLimits.runMsMax} ms; nothing was written`],
      writes: [],
    });
  });

  it.each("io os require package debug dofile loadfile getfenv setfenv print process".split(" "))(
    "has no %s",
    (name) => {
      expect(evaluate([`return ${name}`]).replies).toEqual([
        { error: expect.stringContaining(`nonexistent global variable '${name}'`) },
      ]);
    },
  );

  it("loads no bytecode", () => {
    const dumped = "local code = '\\27LuaQ\\0\\1\\4\\4\\4\\8\\0'";
    const reader = "function() local piece = code code = nil return piece end";
    const { replies } = evaluate([
      `${dumped} return {select(2, loadstring(code)), select(2, load(${reader}))}`,
    ]);
    // The parser of source code has rejected the first byte.
    expect(replies).toEqual([Array(2).fill(expect.stringContaining("unexpected symbol near 'char(27)'"))]);
  });

  it("leaves nothing for the next one", () => {
    const encode = "return {cjson.encode(1.23456), type(redis.mine), ('x'):upper()}";
    const changes = [
      "cjson.encode_number_precision(1) redis.mine = 1",
      "mine = 1",
      "getmetatable('').__index.upper = nil",
    ];
    expect(evaluate([...changes, encode]).replies.at(-1)).toEqual(["1.23456", "nil", "X"]);
  });

  it("cannot imitate the driver", () => {
    const { replies } = evaluate([
      "return {pcall(redis.log, function() end, true, 'forged')}",
      "return redis.call('GET', 'a')",
    ]);
    expect(replies).toEqual([[null, expect.stringContaining("must be a number")], "1"]);
  });

  it("gets other random numbers than the one before it, also if that has set a seed", () => {
    const source = "local n = math.random(1e9) math.randomseed(1) return n";
    expect(new Set(evaluate(Array(5).fill(source)).replies).size).toBe(5);
  });

  it("gets the same random numbers only when its batch runs again", () => {
    const draw = (seed: string) =>
      evaluate(Array(3).fill("return math.random(1e9)"), [], unlimited, { seed }).replies;
    expect(draw("1")).toEqual(draw("1"));
    expect(new Set([...draw("1"), ...draw("2")]).size).toBe(6);
  });

  it("is denied what its token is, also through the engine's own table", () => {
    const keys = [
      key("a", "1", { write: "NOPERM no write" }),
      key("b", undefined, { read: "NOPERM no read" }),
    ];
    const sources = [
      "return redis.call('GET', 'a')",
      "return _G.redis.pcall('DEL', 'a')",
      "return redis.pcall('MGET', 'a', 'b')",
    ];
    expect(evaluate(sources, keys)).toMatchObject({
      replies: ["1", { error: "NOPERM no write" }, { error: "NOPERM no read" }],
      writes: [],
    });
  });
});
