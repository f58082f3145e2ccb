import type { Address } from "#proto";
import { invariant, type Logger, reportException } from "#runtime";
import type { Wire } from "../wire.ts";
import { asBuffer, flagJoin, isNotice, plainView } from "./packet.ts";
import { inboxSubject, isAddress, joinAddress, packetSubject, sourceOf } from "./subjects.ts";

export type JoinResponse =
  | { readonly kind: "answer"; readonly from: Address; readonly body: Uint8Array }
  /** The server reported "no responders": no member of a cluster with this name is subscribed. */
  | { readonly kind: "nobody" };

/** `u8 version | u8 flags | u8 kind (1 request, 2 response) | u32 request id | body` */
const headerBytes = 7;
/** Independent of the mesh's packet version: a joining node of any build must detect the cluster (R30). */
const joinVersion = 1;
export const kindRequest = 1;
export const kindResponse = 2;

export interface JoinOptions {
  readonly clusterName: string;
  /** The address of a member, or the random `x…` address of a joining node or a stateless router. */
  readonly self: Address;
  readonly wire: Wire;
  readonly logger: Logger;
}

/**
 * Requests from processes that do not know the cluster id yet, and the members' responses (R30). These
 * packets carry no cluster id. The wire can be shared with a `Mesh`, at the same time or later; `close`
 * leaves it open.
 */
export class JoinExchange {
  /** Count of malformed packets. */
  malformed = 0;
  readonly #options: JoinOptions;
  readonly #pending = new Map<number, (response: JoinResponse) => void>();
  #lastId = 0;
  #serving = false;
  readonly #stop: (() => void)[] = [];

  constructor(options: JoinOptions) {
    this.#options = options;
    const { clusterName, self, wire } = options;
    this.#stop.push(
      wire.subscribe(inboxSubject("main", clusterName, self), (subject, data, noResponders) =>
        this.#onInbox(subject, data, noResponders),
      ),
    );
  }

  /**
   * Sends a request to all members, each of which may respond. The caller is responsible for retries.
   * @returns a function that stops waiting for responses; undefined if the wire is disconnected and nothing
   *   was sent
   */
  request(body: Uint8Array, onResponse: (response: JoinResponse) => void): (() => void) | undefined {
    const { clusterName, self, wire } = this.#options;
    this.#lastId = (this.#lastId + 1) >>> 0;
    const id = this.#lastId;
    const subject = packetSubject("main", clusterName, joinAddress, self);
    const reply = packetSubject("main", clusterName, self, joinAddress);
    if (!wire.publish(subject, encodeJoinPacket(kindRequest, id, body), reply)) return undefined;
    this.#pending.set(id, onResponse);
    return () => {
      this.#pending.delete(id);
    };
  }

  /** Registers a member's request handler. The handler may call `reply` later, or never. */
  serve(handler: (from: Address, body: Uint8Array, reply: (body: Uint8Array) => void) => void): void {
    invariant(!this.#serving, "a join handler is already registered");
    this.#serving = true;
    const { clusterName, self, wire } = this.#options;
    const onRequest = (subject: string, data: Uint8Array): void => {
      if (isNotice(data)) return;
      const packet = decodeJoinPacket(data);
      const from = sourceOf(subject);
      if (packet?.kind !== kindRequest || !isAddress(from)) {
        this.malformed++;
        return;
      }
      const reply = (body: Uint8Array): void => {
        wire.publish(
          packetSubject("main", clusterName, from, self),
          encodeJoinPacket(kindResponse, packet.id, body),
        );
      };
      handler(from, packet.body, reply);
    };
    this.#stop.push(
      wire.subscribe(inboxSubject("main", clusterName, joinAddress), (subject, data) => {
        this.#guard(sourceOf(subject), () => onRequest(subject, data));
      }),
    );
  }

  close(): void {
    for (const stop of this.#stop) stop();
    this.#stop.length = 0;
    this.#pending.clear();
  }

  #onInbox(subject: string, data: Uint8Array, noResponders: boolean): void {
    const from = sourceOf(subject);
    if (noResponders) {
      // The reply does not identify a request, but it holds for all of them.
      if (from === joinAddress) this.#notifyAll({ kind: "nobody" });
      return;
    }
    // The mesh and the notices of this address use the same subject.
    if (((data[1] ?? 0) & flagJoin) === 0 || isNotice(data)) return;
    const packet = decodeJoinPacket(data);
    if (packet?.kind !== kindResponse || !isAddress(from)) {
      this.malformed++;
      return;
    }
    const onResponse = this.#pending.get(packet.id);
    if (onResponse === undefined) return;
    this.#guard(from, () => onResponse({ kind: "answer", from, body: packet.body }));
  }

  #notifyAll(response: JoinResponse): void {
    for (const onResponse of [...this.#pending.values()])
      this.#guard(joinAddress, () => onResponse(response));
  }

  #guard(from: Address, run: () => void): void {
    try {
      run();
    } catch (error) {
      reportException(this.#options.logger, "transport", { err: error, from }, "a join handler threw");
    }
  }
}

export function encodeJoinPacket(kind: number, id: number, body: Uint8Array): Buffer {
  const packet = Buffer.allocUnsafe(headerBytes + body.length);
  packet[0] = joinVersion;
  packet[1] = flagJoin;
  packet[2] = kind;
  packet.writeUInt32LE(id, 3);
  packet.set(body, headerBytes);
  return packet;
}

export function decodeJoinPacket(
  data: Uint8Array,
): { kind: number; id: number; body: Uint8Array } | undefined {
  if (data.length < headerBytes || data[0] !== joinVersion || data[1] !== flagJoin) return undefined;
  const packet = asBuffer(data);
  return {
    kind: packet[2] ?? 0,
    id: packet.readUInt32LE(3),
    body: plainView(packet, headerBytes, packet.length - headerBytes),
  };
}
