import type { ApiType } from "#proto";
import { asDocument, type Document, print } from "../../api/documents.ts";
import { dryRun, json, plan as planId, wait } from "../../args/flags.ts";
import type { Context } from "../../command.ts";
import { planText, warningsText } from "../../output/plan.ts";
import { follow } from "../../output/progress.ts";

/**
 * Reports a change and, without `--no-wait`, follows its operation.
 * @param response - the cluster's response to the change
 * @param done - the message on success
 */
export async function followChange(context: Context, response: object, done: string): Promise<number> {
  const started = asDocument(response);
  const { operation } = started;
  warn(context, started);
  if (typeof operation !== "string") return print(context, started, () => `${done}\n`);
  return await followOrPrint(context, operation, started, done);
}

/** Prints a response's warnings to stderr, which leaves the output for scripts as it is. */
export function warn({ io }: Context, response: object): void {
  const text = warningsText(response);
  if (text !== "") io.err(text);
}

/** Prints the response to the dry run of a change that has no plan. */
export function printPreview(context: Context, response: object): number {
  const text = warningsText(response) || "the change would not reduce fault tolerance\n";
  return print(context, asDocument(response), () => `${text}nothing was changed\n`);
}

/** The fields for `--plan` and `--dry-run`. */
export function planFields({ values }: Context): { plan: string | undefined; dry_run: true | undefined } {
  return { plan: values.get(planId), dry_run: values.get(dryRun, false) || undefined };
}

/**
 * Like `followChange`, for a change that was sent with `planFields`. `--dry-run` only shows the plan.
 * @param runsIfBlocked - the operation does what it can in spite of blockers
 */
export async function followPlan(
  context: Context,
  plan: ApiType<"Plan">,
  done: string,
  { runsIfBlocked = false }: { readonly runsIfBlocked?: boolean } = {},
): Promise<number> {
  const dry = context.values.get(dryRun, false);
  const { operation } = plan;
  const canRun = runsIfBlocked || plan.blockers.length === 0;
  if (dry || operation === undefined) return print(context, plan, () => planText(plan, dry && canRun));
  if (context.values.get(json, false)) warn(context, plan);
  else context.io.err(planText(plan, false));
  return await followOrPrint(context, operation, plan, done);
}

async function followOrPrint(
  context: Context,
  operation: string,
  started: Document,
  done: string,
): Promise<number> {
  if (context.values.get(wait, true)) return await follow(context, operation, done);
  return print(
    context,
    started,
    () => `started operation ${operation}; follow it with: kvorum operations wait ${operation}\n`,
  );
}
