import { UsageError } from "../args/setting.ts";
import type { Context } from "../command.ts";
import { CommandError, exitCodes } from "../exit-codes.ts";

/**
 * Prompts the user before a destructive change.
 * @param effect - completes "this …"
 * @throws UsageError without a terminal; CommandError unless the user agrees
 */
export async function confirm(
  { io }: Context,
  command: string,
  effect: string,
  question = `This ${effect}. Continue?`,
): Promise<void> {
  const answer = await io.ask(`${question} [y/N] `);
  if (answer === undefined) throw new UsageError(`${command}: this ${effect}: confirm with --yes`);
  if (!/^y(es)?$/i.test(answer.trim())) throw new CommandError(exitCodes.failed, "nothing was changed");
}
