/**
 * The Lua program that runs a user's script, and the format of its reports. It corrects the library where
 * that differs from Redis: the digits of a number in a command, a table as an error, several results, and
 * values that a reply cannot hold.
 * @module
 */
import { type PlainReply, scriptLimits } from "./batch.ts";

/**
 * The driver calls this command with the report of each run. The reply is the next `KEYS` and `ARGV`, or nil.
 */
export const reportCommand = "\0report";

/**
 * Its arguments are the script and a random seed. Compiling both costs five times as much as a typical run,
 * so it runs the script for as long as the host has further arguments.
 *
 * A report is a kind and a text. The text of a `reply` has the syntax of RESP2, but a length for every string
 * and `;` for each line end.
 */
export const driver: string = `
local source, seed = ARGV[1], ARGV[2]
local function report(kind, text) return redis.pcall("\\0report", kind, text) end
local script, message = loadstring("local redis = ...; " .. source, "@user_script")
if not script then report("syntax", message) return end
math.randomseed(seed)
local function exact(call)
  return function(...)
    local count, args = select("#", ...), {...}
    for i = 1, count do
      local n = args[i]
      if type(n) == "number" and (n % 1 ~= 0 or math.abs(n) >= 1e14) then
        for digits = math.abs(n) >= 1e14 and 19 or 15, 19 do
          args[i] = string.format("%." .. digits .. "g", n)
          if tonumber(args[i]) == n then break end
        end
      end
    end
    return call(unpack(args, 1, count))
  end
end
local function encode(value, depth, out)
  local kind, prefix = type(value), "$"
  if kind == "table" then
    if depth > ${scriptLimits.replyDepthMax} then error("__limit__:depth", 0) end
    if type(rawget(value, "err")) == "string" then kind, prefix, value = "string", "-", value.err
    elseif type(rawget(value, "ok")) == "string" then kind, prefix, value = "string", "+", value.ok
    elseif rawget(value, "double") or rawget(value, "map") or rawget(value, "set") then error("__limit__:resp3", 0) end
  end
  if kind == "string" then out[#out + 1] = prefix .. #value .. ";" .. value
  elseif kind == "number" then out[#out + 1] = string.format(":%.17g;", value)
  elseif kind ~= "table" then out[#out + 1] = value == true and ":1;" or "_;"
  else
    local at, count = #out + 1, 0
    out[at] = ""
    for i, item in ipairs(value) do count = i encode(item, depth + 1, out) end
    out[at] = "*" .. count .. ";"
  end
  return out
end
local function refill(target, list)
  for name in pairs(target) do target[name] = nil end
  for i = 1, #list do rawset(target, i, list[i]) end
end
local api = setmetatable({call = exact(redis.call), pcall = exact(redis.pcall)}, {__index = redis})
local job = report("compiled", "")
while job do
  refill(KEYS, job[1])
  refill(ARGV, job[2])
  local ok, result = pcall(script, api)
  if ok then job = report("reply", table.concat(encode(result, 1, {})))
  else job = report("error", tostring(type(result) == "table" and rawget(result, "err") or result)) end
end
`;

const int64Min = -(2n ** 63n);

/**
 * @param text - of a `reply`, in Latin-1
 * @returns undefined if it is malformed, as only a script that imitates the driver can make it
 */
export function decodeReply(text: string): PlainReply | undefined {
  let at = 0;
  const decode = (depth: number): PlainReply | undefined => {
    const kind = text[at];
    const end = text.indexOf(";", at);
    const number = Number(text.slice(at + 1, end));
    if (end < 0 || depth > scriptLimits.replyDepthMax) return undefined;
    at = end + 1;
    if (kind === "_") return null;
    if (kind === ":") return integerOf(number);
    if (!Number.isInteger(number) || number < 0 || number > text.length - at) return undefined;
    if (kind === "*") return decodeList(number, depth + 1);
    at += number;
    const bytes = text.slice(end + 1, at);
    if (kind === "-") return { error: Buffer.from(bytes, "latin1").toString() };
    return kind === "+" ? { status: bytes } : bytes;
  };
  const decodeList = (length: number, depth: number): PlainReply | undefined => {
    const list: PlainReply[] = [];
    while (list.length < length) {
      const item = decode(depth);
      if (item === undefined) return undefined;
      list.push(item);
    }
    return list;
  };
  return decode(0);
}

/** Converts as C does on x64: it drops the fraction, and gives the lowest integer beyond 64 bits. */
function integerOf(number: number): number | bigint {
  const whole = Math.trunc(number) + 0;
  if (Number.isSafeInteger(whole)) return whole;
  return Math.abs(whole) < 2 ** 63 ? BigInt(whole) : int64Min;
}
