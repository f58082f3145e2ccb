import { encode, FieldReader, tryDecode } from "#proto";

/** Identifies a request. Its response repeats it, so the requester keeps no table of requests. */
export interface RequestId {
  /** Distinguishes the processes at one address, whose monotonic clocks are unrelated. */
  readonly process: string;
  /** The requester's monotonic clock, in ms. */
  readonly sentMs: number;
}

/** What the cluster clocks of processes exchange, as notices. */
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
      readonly site: Site;
    };

/** Where the sender of a response runs. */
export interface Site {
  /** Its label `host`, or "" without one. */
  readonly host: string;
  /** The number of hosts in the cluster; 0 if the sender does not know it. */
  readonly hosts: number;
}

/**
 * The first field of a clock notice. A notice of the lineage check has the cluster id there, so that check
 * ignores these.
 */
const topic = "clock";

export function encodeClockMessage(message: ClockMessage): Uint8Array {
  const { kind, id, systemMicros = null } = message;
  const head = [topic, kind, id.process, id.sentMs, systemMicros];
  if (message.kind === "request") return encode(head);
  const { nodes, confirmedMicros = null, site } = message;
  return encode([...head, nodes, confirmedMicros, site.host, site.hosts]);
}

/** @returns undefined if the notice is malformed or has another topic */
export function decodeClockMessage(body: Uint8Array): ClockMessage | undefined {
  return tryDecode(readMessage, body);
}

function readMessage(body: Uint8Array): ClockMessage | undefined {
  const f = FieldReader.of(body, "clock message");
  if (f.text() !== topic) return undefined;
  const kind = f.choice(["request", "response"] as const);
  const id = { process: f.text(), sentMs: f.number() };
  if (kind === "request") return { kind, id, systemMicros: f.optional((r) => r.integer()) };
  const systemMicros = f.integer();
  const nodes = f.integer();
  const confirmedMicros = f.optional((r) => r.integer());
  const site = { host: f.text(), hosts: f.integer() };
  return { kind, id, systemMicros, nodes, confirmedMicros, site };
}
