/**
 * The Lua program that runs a user's script for as long as the host has further arguments, because a reset
 * and a compilation cost several times as much as a typical run.
 *
 * It calls the host through `redis.log`, with the function `errOf` as the first argument. No script can reach
 * that function, so none can imitate the driver. The calls are, in order:
 *
 * 1. no further argument: returns the script's source;
 * 2. the results of `loadstring`: returns whether to run the script, with `KEYS` and `ARGV` set;
 * 3. the results of each run, of which an error is a message and a position: returns the same.
 */
export const driver: string = `
local host = redis.log
local function errOf(value) return value.err end
local function describe(value)
  local _, position = pcall(error, "", 3)
  if position == "" then _, position = pcall(error, "", 4) end
  if type(value) ~= "table" then return {"ERR " .. tostring(value), position} end
  local kind = type(value.err)
  return {(kind == "string" or kind == "number") and value.err .. "" or "ERR unknown error", position}
end
local script, message = loadstring(host(errOf), "@user_script")
local continues = host(errOf, script ~= nil, message)
while continues do continues = host(errOf, xpcall(script, describe)) end
`;
