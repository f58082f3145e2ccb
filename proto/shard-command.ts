import { encode, FieldReader, ProtocolError } from "./codec.ts";
import { checkCommand, encodeCommand, type KvCommand, readCommand } from "./command.ts";
import { readOldCommand } from "./old-command.ts";

/**
 * What stands in a shard's log begins with a tag, which says what it is. Tags are for ever and stay below 128; those
 * from `ownTagMin` on are the shard's own, which no router may propose. `shard/apply/command-table.ts` lists them.
 * @module
 */
export const ownTagMin = 64;
export const floorTag = 64;

/** MessagePack's arrays begin with this or more; tags of the fixed layout stay below. */
const arrayMin = 0x90;

/** The tag of a command of either form: the first byte, or the first field of a short array. */
export function commandTag(bytes: Uint8Array): number {
  const first = bytes[0] ?? 0;
  return first < arrayMin ? first : (bytes[1] ?? 0);
}

/** Moves the shard's clock to its entry's stamp, nothing else (R24). */
export function encodeFloor(): Uint8Array {
  return encode([floorTag]);
}

/**
 * A router's command in the fixed layout, whatever form it has in the log.
 * @throws ProtocolError for what apply must not meet (R11, R12)
 */
export function checkedCommand(bytes: Uint8Array): Uint8Array {
  if ((bytes[0] ?? 0) >= arrayMin) return encodeCommand(decodeCommand(bytes));
  checkCommand(bytes);
  return bytes;
}

/**
 * A router's command, in the form of older logs too.
 * @throws ProtocolError for the shard's own, too; binary parts are views into `bytes`
 */
export function decodeCommand(bytes: Uint8Array): KvCommand {
  if ((bytes[0] ?? 0) < arrayMin) return readCommand(bytes);
  const f = FieldReader.of(bytes, "command");
  const tag = f.integer(1);
  const command = readOldCommand(tag, f);
  if (command === undefined) throw new ProtocolError(`command: a router may not propose operation ${tag}`);
  return command;
}
