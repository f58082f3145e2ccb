import {
  addressOf,
  adminMethod,
  appendRelayHeader,
  ByteWriter,
  kvMethods,
  type NodeId,
  ProtocolError,
  type RelayHeader,
  readRelayHeader,
  relayHeaderBytes,
  relayMethod,
  relayStatus,
} from "#proto";
import type { Logger } from "#runtime";
import type { Responder, Rpc, RpcResult } from "#transport";
import type { RouterStats } from "../outcome.ts";
import type { InFlight } from "./in-flight.ts";

/**
 * Reads need no relay: they find a replica that reaches the leader. Relay requests are excluded because they
 * could loop.
 */
const relayedMethods: ReadonlySet<number> = new Set([kvMethods.write, kvMethods.rebuildWrite, adminMethod]);

export interface RelayOptions {
  readonly rpc: Pick<Rpc, "call">;
  readonly inFlight: InFlight;
  readonly stats: RouterStats;
  readonly logger: Logger;
}

/** Forwards requests to a leader for routers that cannot reach it, and returns the leader's responses. */
export class Relay {
  readonly #options: RelayOptions;

  constructor(options: RelayOptions) {
    this.#options = options;
  }

  handle(responder: Responder, number: number, message: Uint8Array, start: number, end: number): void {
    const { inFlight, rpc } = this.#options;
    const head = this.#headOf(responder, message, start, end);
    const isRelayed = head !== undefined && relayedMethods.has(head.method);
    const permit = isRelayed ? inFlight.admit(end - start) : undefined;
    if (head === undefined || permit === undefined) {
      responder.respond(number, relayStatus.refused, appendState);
      return;
    }
    this.#options.stats.relayed++;
    const body = message.slice(start + relayHeaderBytes, end);
    rpc.call(addressOf(head.to), head.method, body, head.timeoutMs, (result) => {
      permit.release();
      if (result.ok) responder.respond(number, result.body, appendResponse, result.body.length);
      else responder.respond(number, result.sent ? relayStatus.lost : relayStatus.refused, appendState);
    });
  }

  #headOf({ address }: Responder, message: Uint8Array, start: number, end: number): RelayHeader | undefined {
    try {
      return readRelayHeader(message, start, end);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#options.stats.malformed++;
      this.#options.logger.warn({ from: address, why: error.message }, "rejected a malformed relay request");
      return undefined;
    }
  }
}

/** Like `Rpc.call`, but through a relay node. */
export function callViaRelay(
  rpc: Pick<Rpc, "call">,
  relay: NodeId,
  head: RelayHeader,
  body: Uint8Array,
  done: (result: RpcResult) => void,
): void {
  const writer = new ByteWriter();
  appendRelayHeader(writer, head);
  writer.bytes(body);
  rpc.call(addressOf(relay), relayMethod, writer.take(), head.timeoutMs, (result) => {
    if (!result.ok) return done(result);
    const state = result.body[0];
    if (state === relayStatus.answered) done({ ok: true, body: result.body.subarray(1) });
    else done({ ok: false, reason: "unreachable", sent: state !== relayStatus.refused });
  });
}

function appendState(to: ByteWriter, state: number): void {
  to.u8(state);
}

function appendResponse(to: ByteWriter, body: Uint8Array): void {
  to.u8(relayStatus.answered);
  to.bytes(body);
}
