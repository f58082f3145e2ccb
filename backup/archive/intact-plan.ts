import type { Environment } from "../base/environment.ts";
import { DamageError } from "./objects.ts";
import { rejectIfPruned } from "./pruned.ts";
import type { Archive, Plan } from "./reader.ts";
import { aheadWarning, warningsOf } from "./warnings.ts";

/**
 * Runs `read` on the plan for a time. After damage it runs `read` again, on a plan with an older base, if the
 * archive has one. The archive remembers each damaged object, so every further plan has fewer bases to choose
 * from.
 * @param at - a commit time, or the latest restorable one
 * @param only - a keyspace to which the plan is limited
 * @throws BackupError; if the time cannot be restored, it lists those that can
 */
export async function readIntactPlan<Result>(
  { clock, log }: Pick<Environment, "clock" | "log">,
  archive: Archive,
  at: number | "latest",
  only: string | undefined,
  read: (plan: Plan) => Promise<Result>,
): Promise<Result> {
  const avoided: DamageError[] = [];
  for (let time = at; ;) {
    let plan: Plan | undefined;
    try {
      plan = await archive.plan(time, only);
      time = plan.timeMicros;
      const result = await read(plan);
      for (const { object, why } of avoided) log(`warning: ${object} ${why}; using an older base`);
      for (const warning of warningsOf(archive, plan, at)) log(`warning: ${warning}`);
      const ahead = at === "latest" ? undefined : aheadWarning(archive, clock.wallMicros());
      if (ahead !== undefined) log(`warning: ${ahead}`);
      return result;
    } catch (error) {
      // Without a plan, the damage before it explains why the time is not restorable.
      if (!(error instanceof DamageError)) throw plan === undefined ? (avoided.at(-1) ?? error) : error;
      await rejectIfPruned(archive, error);
      if (avoided.some(({ object }) => object === error.object)) throw error;
      avoided.push(error);
    }
  }
}
