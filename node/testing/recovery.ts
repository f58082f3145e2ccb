import { seededRandom } from "#runtime";
import type { Engine } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { applyRecovery } from "../recovery/apply.ts";
import { planRecovery, type Recovery } from "../recovery/plan.ts";
import { type Survey, surveyOf } from "../recovery/survey.ts";
import { TestCluster } from "./cluster.ts";

/** A test cluster whose stopped nodes can be surveyed and recovered. */
export class Cluster extends TestCluster {
  /** Offset of the clock of the host on which `recover` runs, µs. */
  hostOffsetMicros = 0;

  /** Opens the disk of a stopped node for `use`. */
  on<T>(name: string, use: (engine: Engine) => T): T {
    const disk = this.disks.get(name) ?? new MemoryDisk();
    const found = use(openMemory(disk, { clock: this.clock }));
    disk.crash(seededRandom(1), { keep: "all" });
    return found;
  }

  survey(name: string): Survey {
    const found = this.on(name, surveyOf);
    if (found === undefined) throw new Error(`no node on the disk of ${name}`);
    return found;
  }

  plan(...names: readonly string[]): Recovery {
    return planRecovery(names.map((name) => this.survey(name)));
  }

  recover(recovery: Recovery, ...names: readonly string[]): void {
    for (const name of names) {
      this.on(name, (engine) => {
        const wallMicros = this.clock.wallMicros() + this.hostOffsetMicros;
        const error = this.wait<Error | undefined>(`${name} is written`, (done) =>
          applyRecovery(engine, recovery, wallMicros, done),
        );
        if (error !== undefined) throw error;
      });
    }
  }
}
