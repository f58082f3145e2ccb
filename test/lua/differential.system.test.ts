/**
 * Runs scripts in the engine and in a real redis-server (R134). `SEED=7` replays one seed, and `SEEDS=100`
 * runs that many from `SEED` on.
 * @module
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { createContext, Script } from "node:vm";
import { LuaWasmModule } from "lua-redis-wasm";
import { afterAll, beforeEach, describe, expect, it } from "vitest";
import { latin1Of } from "#proto";
import { evaluateBatch, Lua, ReplyWriter, replyOfPlain } from "#router/compat";
import { seededRandom } from "#runtime";
import { Scope } from "../support/launcher/scope.ts";
import { Calls, functions } from "./calls.ts";
import { nestings, ordinaryCalls, ordinaryScripts } from "./examples.ts";
import { RedisServer, redisServerPath } from "./redis-server.ts";

const { SEED: from = 1, SEEDS: count = 2 } = process.env;
const seeds = Array.from({ length: Number(count) }, (_, i) => Number(from) + i);

const scope = new Scope();
const redis = new RedisServer(scope);
const lua = new Lua(readFileSync(new URL(LuaWasmModule.defaultWasmPath())));
beforeEach((context) => context.skip(redisServerPath === undefined, "redis-server is not installed"));
afterAll(() => scope.end());

/** These can loop 2^31 times, so they get little time. A busy machine only skips a few comparisons. */
const looping = /string.rep|table.insert/;
const loopMsMax = 20;
const context = createContext();
const callRun = new Script("run()");

function limitTime(run: () => void, timeout: number): boolean {
  context["run"] = run;
  try {
    callRun.runInContext(context, { timeout });
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ERR_SCRIPT_EXECUTION_TIMEOUT") return false;
    throw error;
  }
}

/** Prints values exactly, also the order of a table's keys. */
const show = `local function show(depth, ...)
  local parts = {}
  for i = 1, select('#', ...) do
    local value = select(i, ...)
    local kind = type(value)
    if kind == 'number' then parts[i] = ('%.17g'):format(value)
    elseif kind == 'string' or kind == 'boolean' then parts[i] = '"' .. tostring(value) .. '"'
    elseif kind == 'table' and depth < 4 and not rawget(value, '_NAME') then
      parts[i] = '{'
      for key, item in pairs(value) do parts[i] = parts[i] .. show(depth + 1, key, item) .. ';' end
    else parts[i] = kind end
  end
  return table.concat(parts, ' ')
end`;

/** Writes around the statements, and shows their results or error, and the table passed to `keep`. */
function scriptOf(statements: string): string {
  return `${show} math.randomseed(1) redis.call('SET', KEYS[1], 5)
local T local function keep(t) T = t return t end
local shown = show(0, pcall(function() ${statements} end)) .. (T and show(0, T) or '')
redis.call('SET', KEYS[1], string.format('%d %s', 42, 'intact'))
return shown`;
}

/** The reply in RESP, and then that of a `GET` of the script's key. */
type Result = string;

function runInEngine(source: string, protocol: 2 | 3, timeout?: number): Result | "aborted" {
  const sha = createHash("sha1").update(source, "latin1").digest("hex");
  const denials = { read: undefined, write: undefined };
  const batch = {
    jobs: [[{ kind: "script", source, sha, keys: ["k"], args: [] }] as const],
    keys: ["k", "kn", "7"].map((key) => ({ key, stored: undefined, denials })),
    wallMicros: 0,
    seed: "",
    valueBytesMax: 2 ** 20,
  };
  const { results, commits, missingKey } = evaluateBatch(lua, batch, (run) => {
    if (timeout !== undefined) return limitTime(run, timeout);
    run();
    return true;
  });
  const [result] = results;
  if (result?.kind !== "done") {
    // A crash of the engine is a bug, although it writes nothing.
    expect(result?.error ?? missingKey, source).not.toMatch(/the engine/);
    expect(commits, source).toEqual([]);
    return "aborted";
  }
  const put = commits.flat().find((op) => op.kind === "put" && latin1Of(op.key) === "k");
  const writer = new ReplyWriter();
  writer.write(replyOfPlain(result.replies[0] ?? null), protocol);
  writer.write(put?.kind === "put" ? put.value : null, protocol);
  return writer
    .take()
    .map((piece) => (typeof piece === "string" ? piece : latin1Of(piece)))
    .join("");
}

/** @returns the result of each script, or undefined for one at which Redis crashes or hangs */
async function runInRedis(sources: readonly string[], protocol: 2 | 3): Promise<(Result | undefined)[]> {
  const silently = (...words: string[]): string[][] => [["CLIENT", "REPLY", "SKIP"], words];
  const commands = sources.flatMap((source) => [
    ...silently("DEL", "k"),
    ["EVAL", source, "1", "k"],
    ["GET", "k"],
    ["PING"],
    // Redis keeps these settings.
    ...(/cjson\.\w+_|collectgarbage/.test(source) ? silently("SCRIPT", "FLUSH", "SYNC") : []),
  ]);
  const text = await redis.send([...silently("HELLO", `${protocol}`), ...commands]);
  if (text !== undefined) return text.split("+PONG\r\n").slice(0, -1);
  if (sources.length === 1) return [undefined];
  const results: (Result | undefined)[] = [];
  for (const source of sources) results.push(...(await runInRedis([source], protocol)));
  return results;
}

/** Removes what differs between versions of Redis, or between its runs. */
function normalise(result: Result | undefined): Result | undefined {
  return result
    ?.replace(/^\$\d+\r\n(?="(?:true|false)")/, "")
    .replace(/: 0x[\da-f]+/g, "")
    .replace("Invalid debug level", "Invalid log level")
    .replace(" (log level)", "")
    .replace(/#\d to '(atan2|f?mod|ldexp|pow)' \(.*?\)/, "of $1, which each compiler checks in its own order")
    .replace("set_repl() requires two arguments", "set_repl() requires one argument");
}

/** The C libraries under Redis differ in the last bits of these, and in the sign of their NaN. */
const inexact = /^math\.(a?(sin|cos|tan)[h2]?|exp|log|log10|pow)$/;

function areClose(one: Result, other: Result): boolean {
  const [a, b] = [one, other].map((result) => /^"true" (\S+)\r/.exec(result)?.[1]);
  if (a === undefined || b === undefined) return false;
  return (a.endsWith("nan") && b.endsWith("nan")) || Math.abs(Number(a) / Number(b) - 1) < 2 ** -50;
}

async function expectSame(source: string, protocol: 2 | 3 = 2): Promise<void> {
  const [expected] = await runInRedis([source], protocol);
  const actual = runInEngine(source, protocol, 20_000);
  expect.soft(normalise(actual), source.replace(show, "")).toBe(normalise(expected));
}

/** @returns for how many scripts both have given a result */
async function expectSameOrAborted(
  sources: readonly string[],
  path = "",
  protocol: 2 | 3 = 2,
): Promise<number> {
  // The engine runs first, so that Redis is spared the calls that need gigabytes or minutes.
  const timeout = looping.test(path) ? loopMsMax : undefined;
  const runs = sources
    .map((source) => ({ source, actual: normalise(runInEngine(source, protocol, timeout)) ?? "" }))
    .filter(({ actual }) => actual !== "aborted");
  const results = await runInRedis(
    runs.map(({ source }) => source),
    protocol,
  );
  expect(results).toHaveLength(runs.length);
  for (const [i, { source, actual }] of runs.entries()) {
    const expected = normalise(results[i]) ?? actual;
    if (actual !== expected && !(inexact.test(path) && areClose(actual, expected)))
      expect.soft(actual, source.replace(show, "")).toBe(expected);
  }
  return results.filter((result) => result !== undefined).length;
}

/** These end the script. */
const unsupported = ["string.dump", "redis.acl_check_cmd"];

async function compareCalls(seed: number, callsPerFunction: number): Promise<void> {
  const calls = new Calls(seededRandom(seed));
  const many = (factor: number, sourceOf: () => string): string[] =>
    Array.from({ length: factor * callsPerFunction }, sourceOf);
  for (const path of functions.keys()) {
    // These have a language of their own, or many cases.
    const factor = /format|struct|msgpack|cjson.encode$|tonumber/.test(path) ? 8 : 1;
    // The size of the heap differs also between runs of Redis.
    const call = (): string => (path === "gcinfo" ? `type(${calls.of(path)})` : calls.of(path));
    const sources = many(factor, () => scriptOf(`return ${call()}`));
    const compared = await expectSameOrAborted(sources, path);
    // A handler of `xpcall` that fails is called again, until the limit of depth.
    if (!unsupported.includes(path) && !looping.test(path) && sources.length >= 10)
      expect.soft(compared, path).toBeGreaterThan(path === "xpcall" ? 0 : sources.length / 5);
  }
  await expectSameOrAborted(many(10, () => scriptOf(`return ${calls.operation()}`)));
  for (const protocol of [2, 3] as const) {
    const sources = many(5, () => `return ${calls.result()}`);
    expect(await expectSameOrAborted(sources, "", protocol)).toBe(sources.length);
  }
}

function nested(source: string, depth: number): string {
  return scriptOf(`local N = ${depth} ${source}`);
}

describe("R134: a script has the result of a 64-bit Redis, or writes nothing", () => {
  it("the random calls cover every function of both", async () => {
    const list = `local names = {}
      for name, value in pairs(_G) do
        if type(value) == 'function' then names[#names + 1] = name end
        for member, item in pairs(type(value) == 'table' and name ~= '_G' and value or {}) do
          if type(item) == 'function' then names[#names + 1] = name .. '.' .. member end
        end
      end
      return ' ' .. table.concat(names, ' ') .. ' '`;
    // Only some versions of Redis have these. The engine has the last.
    const optional = /^(__redis__|[gs]etfenv|newproxy|os\.|cjson.decode_array_with_array_mt)/;
    for (const result of [runInEngine(list, 2), ...(await runInRedis([list], 2))]) {
      const names = result?.split(" ").slice(1, -1) ?? [];
      expect(names.filter((name) => !optional.test(name)).sort()).toEqual([...functions.keys()].sort());
    }
  });

  it("ordinary scripts have the same result", async () => {
    for (const call of ordinaryCalls) await expectSame(scriptOf(`return ${call}`));
    for (const source of ordinaryScripts)
      for (const protocol of [2, 3] as const) await expectSame(source, protocol);
  });

  it("each construct nests deeply with the same result, and past its limit", async () => {
    for (const { source, depth, limit } of Object.values(nestings)) {
      await expectSame(nested(source, depth));
      await expectSameOrAborted([nested(source, limit + 1)]);
    }
  });

  it("a few calls of each function with boundary values", () => compareCalls(0, 2));

  it.each(seeds)("calls and nestings of seed %i", { tags: ["slow"], timeout: 300_000 }, async (seed) => {
    await compareCalls(seed, 20);
    const random = seededRandom(seed);
    for (const { source, depth, limit } of Object.values(nestings)) {
      await expectSame(nested(source, 1 + random.below(depth)));
      const depths = [limit - 10 + random.below(14), limit + random.below(10 * limit)];
      await expectSameOrAborted(depths.map((one) => nested(source, one)));
    }
  });

  it("a script that crashes Redis ends in the engine", { tags: ["slow"] }, async () => {
    const source = nested(nestings["patterns"]?.source ?? "", 1_000_000);
    expect(runInEngine(source, 2)).toBe("aborted");
    expect(await runInRedis([source], 2)).toEqual([undefined]);
    await expectSame("return 1");
  });
});
