/** The functions of the global `redis`. The engine's own differ from Redis's in digits and errors. @module */
import { createHash } from "node:crypto";
import { redisVersion } from "../../client-commands.ts";
import { bytesOfText, type PlainReply, scriptLimits } from "../batch.ts";
import { Abort, unsupported } from "./abort.ts";
import { beforeNul, textOfNumber } from "./c-values.ts";
import type { Frame, Library } from "./frame.ts";
import type { Property } from "./machine.ts";
import { pushRecord, pushReply, trimLineEnds } from "./replies.ts";

type Implementation = (frame: Frame) => number;

/** The functions that the engine lacks. */
const added: Readonly<Record<string, Implementation>> = {
  acl_check_cmd: () => {
    throw unsupported("redis.acl_check_cmd");
  },
  breakpoint: (frame) => give(frame, false),
  debug: () => 0,
  replicate_commands: (frame) => give(frame, true),
  set_repl: (frame) => {
    if (frame.size !== 1) return raise(frame, "redis.set_repl() requires one argument.");
    if (isIntegerUpTo(3, frame.number(1) ?? 0)) return 0;
    return raise(frame, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
  },
};

export const redisProperties: Readonly<Record<string, Property>> = {
  REDIS_VERSION: redisVersion,
  REDIS_VERSION_NUM: redisVersion.split(".").reduce((sum, part) => 256 * sum + Number(part), 0),
  REPL_NONE: 0,
  REPL_AOF: 1,
  REPL_REPLICA: 2,
  REPL_SLAVE: 2,
  REPL_ALL: 3,
  ...Object.fromEntries(Object.keys(added).map((name) => [name, null])),
};

/** @param execute - executes the arguments of a `redis.call` */
export function defineRedisTable(library: Library, execute: (args: readonly Buffer[]) => PlainReply): void {
  const { machine } = library;
  // The added functions share their C code, and differ only in their closures.
  const byClosure = new Map(
    Object.entries(added).map(([name, run]) => [machine.closure(`redis.${name}`), run]),
  );
  library.replace("redis.debug", (frame) => byClosure.get(frame.closure)?.(frame) ?? 0);
  library.replace("redis.call", (frame) => (pushExecuted(frame, execute) ? 1 : frame.raise()));
  library.replace("redis.pcall", (frame) => {
    pushExecuted(frame, execute);
    return 1;
  });
  library.replace("redis.error_reply", (frame) => replyHelper(frame, (text) => ({ err: withCode(text) })));
  library.replace("redis.status_reply", (frame) => replyHelper(frame, (ok) => ({ ok })));
  library.replace("redis.sha1hex", sha1Hex);
  library.replace("redis.setresp", setProtocol);
  library.replace("redis.log", log);
  const missingGlobal = machine.heap.metafield(machine.globals, "__index");
  library.replace(machine.heap.word(missingGlobal), (frame) => {
    frame.push(describeMissing(frame));
    return frame.raise();
  });
}

function give(frame: Frame, value: string | boolean): number {
  frame.push(value);
  return 1;
}

function raise(frame: Frame, message: string): number {
  pushRecord(frame, { err: `ERR ${message}` });
  return frame.raise();
}

/** Whether C's conversion to an `int` gives 0 to `max`. */
function isIntegerUpTo(max: number, number: number): boolean {
  return number > -1 && number < max + 1;
}

/** @returns false if the reply that it has pushed is an error */
function pushExecuted(frame: Frame, execute: (args: readonly Buffer[]) => PlainReply): boolean {
  const { heap, size } = frame;
  const args: Buffer[] = [];
  let bytes = 0;
  for (let index = 1; index <= size; index++) {
    const slot = frame.slot(index);
    const type = heap.type(slot);
    // One string can be many arguments, and each is copied.
    bytes += type === "string" ? heap.view(slot).length : 0;
    if (bytes > scriptLimits.memoryBytesMax)
      throw new Abort(`the arguments of a command exceed ${scriptLimits.memoryBytesMax} bytes`);
    if (type === "string") args.push(Buffer.from(heap.view(slot)));
    else if (type === "number")
      args.push(bytesOfText(textOfNumber(heap.number(slot), heap.isNegative(slot))));
  }
  frame.truncate(0);
  if (size === 0 || args.length < size) {
    const err =
      size === 0
        ? "ERR Please specify at least one argument for this redis lib call"
        : "ERR Lua redis lib command arguments must be strings or integers";
    pushRecord(frame, { err });
    return false;
  }
  const reply = execute(args);
  pushReply(frame, reply);
  return reply === null || typeof reply !== "object" || !("error" in reply);
}

function replyHelper(frame: Frame, recordOf: (text: string) => Record<string, string>): number {
  const text = frame.size === 1 && frame.type(1) === "string" ? frame.text(1) : undefined;
  pushRecord(frame, text === undefined ? { err: "ERR wrong number or type of arguments" } : recordOf(text));
  return 1;
}

/** The first of several words is the code of an error. */
function withCode(text: string): string {
  const words = beforeNul(text).replace(/^-/, "");
  const space = words.indexOf(" ");
  return `${space < 0 ? "ERR" : words.slice(0, space)} ${trimLineEnds(words.slice(space + 1))}`;
}

function sha1Hex(frame: Frame): number {
  if (frame.size !== 1) return raise(frame, "wrong number of arguments");
  const hash = createHash("sha1").update(frame.text(1) ?? "", "latin1");
  return give(frame, hash.digest("hex"));
}

function setProtocol(frame: Frame): number {
  if (frame.size !== 1) return raise(frame, "redis.setresp() requires one argument.");
  const version = Math.trunc(frame.number(1) ?? 0);
  if (version === 3) throw unsupported("redis.setresp(3)");
  return version === 2 ? 0 : raise(frame, "RESP version must be 2 or 3.");
}

function log(frame: Frame): number {
  if (frame.size < 2) return raise(frame, "redis.log() requires two arguments or more.");
  const level = frame.number(1);
  if (level === undefined) return raise(frame, "First argument must be a number (log level).");
  return isIntegerUpTo(3, level) ? 0 : raise(frame, "Invalid log level.");
}

function describeMissing(frame: Frame): string {
  if (frame.size !== 2) return "Wrong number of arguments to luaProtectedTableError";
  const name = frame.text(2);
  if (name === undefined) return "Second argument to luaProtectedTableError must be a string or number";
  return `Script attempted to access nonexistent global variable '${beforeNul(name)}'`;
}
