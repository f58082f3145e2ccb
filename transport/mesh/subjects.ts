import { type Address, isName } from "#proto";
import { invariant } from "#runtime";

/** The `bulk` lane has separate subjects so that it can use a separate connection. */
export type LaneName = "main" | "bulk";

const prefixes: Readonly<Record<LaneName, string>> = { main: "kvorum", bulk: "kvorum-bulk" };

/** An address is one subject token: no dots, wildcards or white space, and its length fits in one byte. */
export function isAddress(text: string): boolean {
  return /^[A-Za-z0-9_-]{1,64}$/.test(text);
}

/**
 * Returns `kvorum.<cluster>.<destination>.<source>`. The source comes last so that NATS permissions can
 * restrict each user to publishing on `kvorum.<cluster>.*.<self>` and subscribing to
 * `kvorum.<cluster>.<self>.*` (R1).
 */
export function packetSubject(
  lane: LaneName,
  cluster: string,
  destination: Address,
  source: Address,
): string {
  invariant(isName(cluster), "a cluster name must be a single subject token");
  invariant(isAddress(destination) && isAddress(source), "an address must be a single subject token");
  return `${prefixes[lane]}.${cluster}.${destination}.${source}`;
}

/** The subject to which a node subscribes on a lane. */
export function inboxSubject(lane: LaneName, cluster: string, self: Address): string {
  return `${packetSubject(lane, cluster, self, "all").slice(0, -"all".length)}*`;
}

/**
 * The destination that means "every member" in join traffic. No node has this address: ids are digits or
 * start with `x`.
 */
export const joinAddress: Address = "join";

/** The source of a packet: the last token of the subject it came on. */
export function sourceOf(subject: string): Address {
  return subject.slice(subject.lastIndexOf(".") + 1);
}

/** The destination of a packet, or the owner of an inbox. */
export function destinationOf(subject: string): Address {
  return subject.split(".")[2] ?? "";
}

export function isBulkSubject(subject: string): boolean {
  return subject.startsWith(`${prefixes.bulk}.`);
}
