import {
  addressOf,
  adminMethod,
  appendRelayHead,
  ByteWriter,
  kvMethods,
  type NodeId,
  ProtocolError,
  type RelayHead,
  readRelayHead,
  relayed,
  relayHeadBytes,
  relayMethod,
} from "#proto";
import type { Logger } from "#runtime";
import type { Asker, Rpc, RpcResult } from "#transport";
import type { RouterStats } from "../outcome.ts";
import type { Load } from "./in-flight.ts";

/** What is passed on: reads find a replica that reaches the leader by themselves. Not a relay's own, or two would play ball. */
const passedOn: ReadonlySet<number> = new Set([kvMethods.write, adminMethod]);

export interface RelayParts {
  readonly rpc: Pick<Rpc, "call">;
  readonly load: Load;
  readonly stats: RouterStats;
  readonly logger: Logger;
}

/** Puts requests of routers that do not reach a leader to that leader, and gives them its answer. */
export class Relay {
  readonly #parts: RelayParts;

  constructor(parts: RelayParts) {
    this.#parts = parts;
  }

  handle(asker: Asker, number: number, message: Uint8Array, start: number, end: number): void {
    const { load, rpc } = this.#parts;
    const head = this.#headOf(asker, message, start, end);
    const bytes = end - start;
    if (head === undefined || !passedOn.has(head.method) || !load.enter(bytes)) {
      asker.answer(number, relayed.refused, appendState);
      return;
    }
    this.#parts.stats.relayed++;
    const body = message.slice(start + relayHeadBytes, end);
    rpc.call(addressOf(head.to), head.method, body, head.timeoutMs, (result) => {
      load.leave(bytes);
      if (result.ok) asker.answer(number, result.body, appendAnswer, result.body.length);
      else asker.answer(number, result.sent ? relayed.lost : relayed.refused, appendState);
    });
  }

  #headOf({ address }: Asker, message: Uint8Array, start: number, end: number): RelayHead | undefined {
    try {
      return readRelayHead(message, start, end);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#parts.stats.malformed++;
      this.#parts.logger.warn({ from: address, why: error.message }, "rejected a malformed relay request");
      return undefined;
    }
  }
}

/** `Rpc.call` through a node that passes the request on. */
export function callThrough(
  rpc: Pick<Rpc, "call">,
  relay: NodeId,
  head: RelayHead,
  body: Uint8Array,
  done: (result: RpcResult) => void,
): void {
  const writer = new ByteWriter();
  appendRelayHead(writer, head);
  writer.bytes(body);
  rpc.call(addressOf(relay), relayMethod, writer.take(), head.timeoutMs, (result) => {
    if (!result.ok) return done(result);
    const state = result.body[0];
    if (state === relayed.answered) done({ ok: true, body: result.body.subarray(1) });
    else done({ ok: false, reason: "unreachable", sent: state !== relayed.refused });
  });
}

function appendState(to: ByteWriter, state: number): void {
  to.u8(state);
}

function appendAnswer(to: ByteWriter, body: Uint8Array): void {
  to.u8(relayed.answered);
  to.bytes(body);
}
