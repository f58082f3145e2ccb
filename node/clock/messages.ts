import { encode, FieldReader, ProtocolError } from "#proto";

/** Identifies a request. Its response repeats it, so the requester keeps no table of requests. */
export interface RequestId {
  /** Distinguishes the processes at one address, whose monotonic clocks are unrelated. */
  readonly process: string;
  /** The requester's monotonic clock, in ms. */
  readonly sentMs: number;
}

/** What the cluster clocks of processes exchange, as notices. Builds up to 0.8.0 ignore both kinds. */
export type ClockMessage =
  | {
      readonly kind: "request";
      readonly id: RequestId;
      /** The sender's system clock. A stateless router omits it, because its clock has no vote. */
      readonly systemMicros: number | undefined;
    }
  | {
      readonly kind: "response";
      readonly id: RequestId;
      readonly systemMicros: number;
      /** The number of nodes in the cluster; 0 if the sender does not know it yet. */
      readonly nodes: number;
      /** The time that the sender uses, if a majority has confirmed it. */
      readonly confirmedMicros: number | undefined;
    };

/**
 * The first field of a clock notice. A notice of the lineage check has the cluster id there, so that check
 * ignores these.
 */
const topic = "clock";

export function encodeClockMessage(message: ClockMessage): Uint8Array {
  const { kind, id, systemMicros = null } = message;
  const rest = message.kind === "response" ? [message.nodes, message.confirmedMicros ?? null] : [];
  return encode([topic, kind, id.process, id.sentMs, systemMicros, ...rest]);
}

/** @returns undefined if the notice is malformed or has another topic */
export function decodeClockMessage(body: Uint8Array): ClockMessage | undefined {
  try {
    const f = FieldReader.of(body, "clock message");
    if (f.text() !== topic) return undefined;
    const kind = f.choice(["request", "response"] as const);
    const id = { process: f.text(), sentMs: f.number() };
    if (kind === "request") return { kind, id, systemMicros: f.optional((r) => r.integer()) };
    const systemMicros = f.integer();
    return { kind, id, systemMicros, nodes: f.integer(), confirmedMicros: f.optional((r) => r.integer()) };
  } catch (error) {
    if (error instanceof ProtocolError) return undefined;
    throw error;
  }
}
