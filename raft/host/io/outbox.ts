import { type Address, addressOf, ByteWriter, type GroupId, type NodeId } from "#proto";
import type { Message } from "#raft/core";
import type { Priority, Transport } from "#transport";
import { messagesMax, type SleepMark, writeMessage } from "./wire.ts";

/** The body that is being written for one node. */
interface Lane {
  readonly to: Address;
  readonly priority: Priority;
  readonly body: ByteWriter;
  messages: number;
  /** What carries entries: its groups are told when it could not be sent. */
  appends: { readonly group: GroupId; readonly message: Message }[];
}

/** A body never grows beyond this before another is begun. */
const bodyBytesMax = 4 * 1024 * 1024;

/**
 * Gathers the Raft messages of a turn by destination node: one body each for what may wait behind the byte
 * window and for what must not (R28).
 */
export class Outbox {
  readonly #transport: Transport;
  readonly #lanes: Map<NodeId, Record<Priority, Lane>> = new Map();
  /** A message that carries entries or a snapshot and was dropped here: its progress must probe. */
  readonly #onDropped: (group: GroupId, message: Message) => void;

  constructor(transport: Transport, onDropped: (group: GroupId, message: Message) => void) {
    this.#transport = transport;
    this.#onDropped = onDropped;
  }

  add(node: NodeId, group: GroupId, message: Message, sleep: SleepMark = "none"): void {
    const isAppend = message.entries !== undefined && message.entries.length > 0;
    const lane = this.#lanesTo(node)[isAppend ? "normal" : "urgent"];
    // Before, not after: one large message more could make a body that the transport does not take.
    const isFull = isAppend && lane.messages > 0 && lane.body.length + bytesOf(message) > bodyBytesMax;
    if (isFull || lane.messages === messagesMax) this.#send(lane);
    writeMessage(lane.body, group, message, sleep);
    lane.messages += 1;
    if (isAppend) lane.appends.push({ group, message });
  }

  #lanesTo(node: NodeId): Record<Priority, Lane> {
    const known = this.#lanes.get(node);
    if (known !== undefined) return known;
    const lane = (priority: Priority): Lane => ({
      to: addressOf(node),
      priority,
      body: new ByteWriter(),
      messages: 0,
      appends: [],
    });
    const lanes = { normal: lane("normal"), urgent: lane("urgent") };
    this.#lanes.set(node, lanes);
    return lanes;
  }

  /** Hands everything to the transport; it leaves with the transport's next flush. */
  flush(): void {
    for (const { urgent, normal } of this.#lanes.values()) {
      // Urgent first: a vote or an acknowledgement must not wait behind megabytes of entries.
      if (urgent.messages > 0) this.#send(urgent);
      if (normal.messages > 0) this.#send(normal);
    }
  }

  #send(lane: Lane): void {
    const { to, priority, appends } = lane;
    lane.messages = 0;
    if (appends.length > 0) lane.appends = [];
    if (this.#transport.send(to, "raft", lane.body.take(), priority) === "queued") return;
    for (const { group, message } of appends) this.#onDropped(group, message);
  }
}

function bytesOf(message: Message): number {
  let bytes = 64;
  if (message.entries !== undefined) for (const entry of message.entries) bytes += entry.data.length + 16;
  return bytes;
}
