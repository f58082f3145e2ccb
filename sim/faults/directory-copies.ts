import type { MemoryDisk } from "#storage/testing";
import { Violation } from "../checker/violation.ts";
import { SimNode } from "../cluster/sim-node.ts";
import type { World } from "../cluster/world.ts";
import type { Links } from "./links.ts";
import type { CopyFault } from "./schedule.ts";

const pollMs = 20;

export interface DirectoryCopiesParts {
  readonly world: World;
  readonly links: Links;
  readonly nodes: () => readonly SimNode[];
  readonly count: (kind: string) => void;
}

/**
 * Starts processes on copies of data directories, beside the original process or in its place (R1). Clients
 * call the copies too.
 *
 * A copy starts only after every other node has durably recorded a later sync point of the original. Without
 * that, no node could distinguish the copy from the original, and a correct cluster could lose writes (ADR
 * 17). For the same reason it waits while a copy of another node runs: that copy has forgotten the record.
 */
export class DirectoryCopies {
  /** The copies whose process has not exited yet. */
  readonly running: SimNode[] = [];
  readonly #parts: DirectoryCopiesParts;
  #started = 0;
  /** The node that the running copies were made from. */
  #original: SimNode | undefined;

  constructor(parts: DirectoryCopiesParts) {
    this.#parts = parts;
  }

  /**
   * Copies the directory now and starts the copy once it is out of date, unless `isCancelled` returns true
   * first.
   */
  begin(original: SimNode, fault: CopyFault, isCancelled: () => boolean): void {
    const { world, nodes } = this.#parts;
    const { nodeId } = original;
    const image = original.image();
    if (nodeId === undefined || image === undefined) return;
    this.#note(`the directory of ${original.name} is copied`);
    if (fault.restarts) {
      original.kill({ keep: "all" });
      original.start();
    }
    const poll = (): void => {
      if (isCancelled()) return;
      const others = nodes().filter((node) => node !== original);
      const isOutdated = others.every(
        ({ diskName }) => world.monitor.witnessed.get(diskName, nodeId) > image.sequence,
      );
      if (isOutdated && (this.running.length === 0 || this.#original === original))
        this.#start(original, image.disk, fault);
      else world.clock.after(pollMs, poll);
    };
    poll();
  }

  #start(original: SimNode, disk: MemoryDisk, fault: CopyFault): void {
    const { world, links, count } = this.#parts;
    this.#started += 1;
    this.#original = original;
    const host = `${original.name}-copy${this.#started}`;
    const copy: SimNode = new SimNode({
      world,
      name: host,
      bootstrap: false,
      copy: { of: original.name, disk },
      onExit: () => {
        this.running.splice(this.running.indexOf(copy), 1);
        count("copyRejected");
      },
    });
    this.running.push(copy);
    count(fault.kind);
    this.#note(`${fault.kind}: ${host} starts`);
    if (fault.kind === "diskRolledBack") {
      original.kill({ keep: "all" });
      world.clock.after(fault.forMs, () => original.start());
    }
    // An isolated copy passes its start-up check, and is rejected by the other nodes while it runs.
    const cut = (from: string, to: string): boolean =>
      fault.isolatedMs > 0 && (from === host) !== (to === host);
    world.clock.after(fault.isolatedMs, links.add({ applies: cut, link: { cut: true } }));
    copy.start();
    this.#checkNeverLeads(copy);
  }

  /**
   * A copy can only lead if other nodes have counted it, or if it has counted votes that were meant for the
   * original.
   */
  #checkNeverLeads(copy: SimNode): void {
    const { clock, monitor } = this.#parts.world;
    if (!this.running.includes(copy)) return;
    const host = copy.process?.host;
    const led = host?.groups().find((group) => host.view(group)?.role === "leader");
    if (led !== undefined)
      monitor.report(new Violation("copied directory", `${copy.name} leads group ${led} (R1)`));
    clock.after(pollMs, () => this.#checkNeverLeads(copy));
  }

  #note(text: string): void {
    const { trace, clock } = this.#parts.world;
    trace.note(clock.nowMs(), `FAULT ${text}`);
  }
}
