import { type BootId, type ClusterId, encode, FieldReader, tryDecode } from "#proto";
import { type RunPoint, readRunPoint, runPointFields } from "./run-point.ts";

/** What the lineage checks of nodes exchange, as notices. */
export type LineageMessage =
  /** From a starting process to all nodes. `sequence` decides between copies that start together. */
  | { readonly kind: "announce"; readonly boot: BootId; readonly sequence: number }
  /** To the starting process `boot`, from another process of the same node: the node id is taken. */
  | { readonly kind: "occupied"; readonly boot: BootId }
  /** The latest point that the sender has received from the recipient's node. */
  | { readonly kind: "challenge"; readonly witnessed: RunPoint }
  /** The sender's directory contains `witnessed`, and the sender has reached `latest`. */
  | { readonly kind: "confirm"; readonly witnessed: RunPoint; readonly latest: RunPoint };

const kinds = ["announce", "occupied", "challenge", "confirm"] as const;

export function encodeLineageMessage(cluster: ClusterId, message: LineageMessage): Uint8Array {
  return encode([cluster, message.kind, ...fieldsOf(message)]);
}

function fieldsOf(message: LineageMessage): readonly unknown[] {
  switch (message.kind) {
    case "announce":
      return [message.boot, message.sequence];
    case "occupied":
      return [message.boot];
    case "challenge":
      return runPointFields(message.witnessed);
    default:
      return [...runPointFields(message.witnessed), ...runPointFields(message.latest)];
  }
}

/** @returns undefined if the message is malformed or belongs to another cluster */
export function decodeLineageMessage(cluster: ClusterId, body: Uint8Array): LineageMessage | undefined {
  return tryDecode((bytes) => readMessage(cluster, bytes), body);
}

function readMessage(cluster: ClusterId, body: Uint8Array): LineageMessage | undefined {
  const f = FieldReader.of(body, "lineage message");
  if (f.text() !== cluster) return undefined;
  const kind = f.choice(kinds);
  switch (kind) {
    case "announce":
      return { kind, boot: f.text(), sequence: f.integer() };
    case "occupied":
      return { kind, boot: f.text() };
    case "challenge":
      return { kind, witnessed: readRunPoint(f) };
    default:
      return { kind, witnessed: readRunPoint(f), latest: readRunPoint(f) };
  }
}
