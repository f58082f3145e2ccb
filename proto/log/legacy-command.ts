import { type FieldReader, ProtocolError } from "../codec/msgpack.ts";
import { encodedKeyBytesMax } from "../keys/keys.ts";
import { contentTypeBytesMax } from "../keys/value-row.ts";
import {
  type Attempt,
  type KvCommand,
  type KvOperation,
  keyspaceMax,
  operationTags,
  sequenceMax,
} from "./command.ts";
import { optionalCondition } from "./condition.ts";

/**
 * Reads the fields after the tag of a command in the legacy MessagePack format. Old logs contain it, but no
 * build writes it any more. Never make it stricter (R11).
 * @returns undefined if the tag is not that of a router's command
 * @throws ProtocolError
 */
export function readLegacyCommand(tag: number, f: FieldReader): KvCommand | undefined {
  if (tag !== operationTags.put && tag !== operationTags.delete) return undefined;
  const attempt = readAttempt(f);
  const version = f.integer();
  const keyspace = f.integer(1);
  const key = f.bytes();
  if (keyspace > keyspaceMax) throw new ProtocolError("command: the keyspace is out of range");
  if (key.length === 0 || key.length > encodedKeyBytesMax)
    throw new ProtocolError(`command: invalid key length ${key.length}`);
  const operation = tag === operationTags.put ? readPut(f) : readDelete(f);
  return { attempt, version, keyspace, key, operation };
}

function readAttempt(f: FieldReader): Attempt {
  const attempt = {
    session: f.text(),
    sequence: f.integer(),
    lowestUnanswered: f.integer(),
    deadlineMicros: f.integer(),
  };
  if (!/^[0-9a-f]{16}$/.test(attempt.session))
    throw new ProtocolError("command: the session must be 16 hex digits");
  if (attempt.sequence > sequenceMax) throw new ProtocolError("command: the sequence is out of range");
  if (attempt.lowestUnanswered > attempt.sequence)
    throw new ProtocolError("command: the sequence is below the lowest pending one");
  return attempt;
}

function readPut(f: FieldReader): KvOperation {
  const value = f.bytes();
  const contentType = f.text();
  if (Buffer.byteLength(contentType) > contentTypeBytesMax)
    throw new ProtocolError("command: the content type is too long");
  return { kind: "put", value, contentType, ...optionalCondition(f) };
}

function readDelete(f: FieldReader): KvOperation {
  return { kind: "delete", ...optionalCondition(f) };
}
