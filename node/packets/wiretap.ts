import { addressOf, ByteWriter } from "#proto";
import { type GroupMessage, readRaftMessages, writeRaftMessage } from "#raft/host";
import { inboxSubject, type Wire } from "#transport";
import { messagesOf, type PacketMessage, withFragments, withMessages } from "#transport/testing/forgery";
import type { TestCluster } from "../testing/cluster.ts";

export interface Captured {
  readonly subject: string;
  readonly data: Uint8Array;
}

/** Captures the packets between a test cluster's nodes, and forges packets from them. */
export class Wiretap {
  readonly captured: Captured[] = [];
  readonly #cluster: TestCluster;
  readonly #wire: Wire;
  #ends: (() => void)[] = [];

  constructor(cluster: TestCluster) {
    this.#cluster = cluster;
    this.#wire = cluster.network.wire("tap");
    cluster.until("the tap is connected", () => this.#wire.connected);
  }

  /**
   * Captures for `ms`. A permanent subscription would make a dead node look alive, because NATS would find a
   * responder.
   */
  listen(ms: number, meanwhile: () => void = () => {}): void {
    for (const { nodeId } of this.#cluster.nodes.values()) {
      const subject = inboxSubject("main", "test", addressOf(nodeId));
      this.#ends.push(
        this.#wire.subscribe(subject, (at, data) =>
          this.captured.push({ subject: at, data: Uint8Array.from(data) }),
        ),
      );
    }
    meanwhile();
    this.#cluster.clock.advance(ms);
    for (const end of this.#ends.splice(0)) end();
  }

  send(subject: string, packet: Uint8Array): void {
    this.#wire.publish(subject, packet);
  }

  /** The last captured packet from `from` to `to`. */
  last(from: string, to: string): Captured {
    const subject = `${inboxSubject("main", "test", this.#address(to)).slice(0, -1)}${this.#address(from)}`;
    const found = this.captured.findLast((captured) => captured.subject === subject);
    if (found === undefined) throw new Error(`no packet from ${from} to ${to} was captured`);
    return found;
  }

  /** Sends messages as `from` would. */
  sendAs(from: string, to: string, messages: readonly PacketMessage[]): void {
    const { subject, data } = this.last(from, to);
    this.send(subject, withMessages(data, messages));
  }

  /** Like `sendAs`, for messages that exceed the network's payload limit. */
  sendInFragments(from: string, to: string, messages: readonly PacketMessage[]): void {
    const { subject, data } = this.last(from, to);
    for (const piece of withFragments(data, messages, 512 * 1024)) this.send(subject, piece);
  }

  /** Sends Raft messages as `from` would. */
  sendRaft(from: string, to: string, messages: readonly GroupMessage[]): void {
    this.sendAs(from, to, [{ channel: "raft", body: raftBody(messages) }]);
  }

  #address(name: string): string {
    return addressOf(this.#cluster.node(name).nodeId);
  }
}

export function raftBody(messages: readonly GroupMessage[]): Uint8Array {
  const body = new ByteWriter();
  for (const { group, message, quiesce } of messages) writeRaftMessage(body, group, message, quiesce);
  return body.take();
}

/** The Raft messages of a packet. */
export function raftMessagesOf(packet: Uint8Array): GroupMessage[] {
  return messagesOf(packet).flatMap(({ channel, body }) =>
    channel === "raft" ? readRaftMessages(body) : [],
  );
}
