/** A network link with a delay, which needs no netem in the kernel. Needs root and `cc`. @module */
import { join } from "node:path";
import { ManagedProcess } from "../support/launcher/processes.ts";
import { root } from "../support/launcher/root.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { tool } from "./tools.ts";

export interface DelayedLink {
  /** The device whose outgoing frames are delayed. */
  readonly from: string;
  readonly to: string;
  readonly delayMs: number;
}

/**
 * Creates two devices that work like a veth pair, and that can be moved to other namespaces. A process relays
 * their frames, so TCP's handshakes and acknowledgements are delayed too.
 * @param pid - a process of the network namespace that gets the devices
 */
export async function startDelayedLink(
  scope: Scope,
  pid: number,
  { from, to, delayMs }: DelayedLink,
): Promise<void> {
  const folder = scope.folder();
  const program = join(folder, "delayed-link");
  await tool(["cc", "-O2", "-Wall", "-Werror", "-o", program, join(root, "test/deploy/delayed-link.c")]);
  const relay = new ManagedProcess({
    // The priority keeps busy cores from adding to the delay.
    command: [
      ...["nice", "-n", "-20", "nsenter", "--target", `${pid}`, "--net"],
      ...[program, from, to, `${Math.round(delayMs * 1_000)}`],
    ],
    logPath: join(folder, "link.log"),
  });
  scope.defer(() => relay.kill());
  await relay.untilLogged(/^linked$/m);
}
