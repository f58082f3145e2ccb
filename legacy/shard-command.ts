/**
 * A router's put or delete of cluster version 1, as a MessagePack array.
 * @module
 */
import {
  type Attempt,
  contentTypeBytesMax,
  encodedKeyBytesMax,
  FieldReader,
  type KvCommand,
  type KvOperation,
  keyspaceMax,
  operationTags,
  optionalCondition,
  ProtocolError,
  sequenceMax,
} from "#proto";

/** The first byte of a MessagePack array is at least this. Tags of the fixed layout are lower. */
const arrayMin = 0x90;

export function isLegacyCommand(bytes: Uint8Array): boolean {
  return (bytes[0] ?? 0) >= arrayMin;
}

/**
 * Binary fields of the result are views into `bytes`.
 * @throws ProtocolError if the command is malformed, or neither a put nor a delete
 */
export function decodeLegacyCommand(bytes: Uint8Array): KvCommand {
  const f = FieldReader.of(bytes, "command");
  const tag = f.integer(1);
  if (tag !== operationTags.put && tag !== operationTags.delete)
    throw new ProtocolError(`command: a router may not propose operation ${tag}`);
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
