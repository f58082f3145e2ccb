import { type Address, addressOf, ByteWriter, type GroupId, type NodeId } from "#proto";
import type { Message } from "#raft/core";
import type { Priority, Transport } from "#transport";
import { messagesMax, type QuiesceFlag, writeMessage } from "./wire.ts";

/** The message body being built for one node and priority. */
interface Batch {
  readonly to: Address;
  readonly priority: Priority;
  readonly body: ByteWriter;
  messages: number;
  /** The messages that carry entries. Their groups are notified if the body cannot be sent. */
  appends: { readonly group: GroupId; readonly message: Message }[];
}

const bodyBytesMax = 4 * 1024 * 1024;

/**
 * Batches the Raft messages of a turn by destination node. Each node gets one body that is subject to flow
 * control and one urgent body that bypasses it (R28).
 */
export class Outbox {
  readonly #transport: Transport;
  readonly #batches: Map<NodeId, Record<Priority, Batch>> = new Map();
  /** Called for each append that could not be sent, so that the leader sends it again. */
  readonly #onDropped: (group: GroupId, message: Message) => void;

  constructor(transport: Transport, onDropped: (group: GroupId, message: Message) => void) {
    this.#transport = transport;
    this.#onDropped = onDropped;
  }

  add(node: NodeId, group: GroupId, message: Message, quiesce: QuiesceFlag = "none"): void {
    const isAppend = message.entries !== undefined && message.entries.length > 0;
    const { normal, urgent } = this.#batchesTo(node);
    // An empty append that overtook its group's entries would be rejected, and they would be sent again.
    const keepsOrder = isAppend || (message.kind === "append" && normal.appends.at(-1)?.group === group);
    const batch = keepsOrder ? normal : urgent;
    // Check before adding: one more large message could make the body too large for the transport.
    const isFull = isAppend && batch.messages > 0 && batch.body.length + bytesOf(message) > bodyBytesMax;
    if (isFull || batch.messages === messagesMax) this.#send(batch);
    writeMessage(batch.body, group, message, quiesce);
    batch.messages += 1;
    if (isAppend) batch.appends.push({ group, message });
  }

  #batchesTo(node: NodeId): Record<Priority, Batch> {
    const known = this.#batches.get(node);
    if (known !== undefined) return known;
    const batch = (priority: Priority): Batch => ({
      to: addressOf(node),
      priority,
      body: new ByteWriter(),
      messages: 0,
      appends: [],
    });
    const batches = { normal: batch("normal"), urgent: batch("urgent") };
    this.#batches.set(node, batches);
    return batches;
  }

  /** Passes all bodies to the transport, which sends them on its next flush. */
  flush(): void {
    for (const { urgent, normal } of this.#batches.values()) {
      // Urgent first: a vote or an acknowledgement must not wait behind megabytes of entries.
      if (urgent.messages > 0) this.#send(urgent);
      if (normal.messages > 0) this.#send(normal);
    }
  }

  /** Passes a node's entries to the transport now, so that no later urgent message overtakes them. */
  flushEntries(node: NodeId): void {
    const { normal } = this.#batchesTo(node);
    if (normal.messages > 0) this.#send(normal);
  }

  #send(batch: Batch): void {
    const { to, priority, appends } = batch;
    batch.messages = 0;
    if (appends.length > 0) batch.appends = [];
    if (this.#transport.send(to, "raft", batch.body.take(), priority) === "queued") return;
    for (const { group, message } of appends) this.#onDropped(group, message);
  }
}

/** An upper estimate of the message's encoded size. */
export function bytesOf(message: Message): number {
  let bytes = 64;
  if (message.entries !== undefined) for (const entry of message.entries) bytes += entry.data.length + 16;
  return bytes;
}
