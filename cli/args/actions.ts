import type { Context, Run } from "../command.ts";
import { tooManyArguments, withoutPassword } from "./parse.ts";
import type { Setting } from "./setting.ts";
import { UsageError } from "./setting.ts";

/** A subcommand, such as `drain` in `kvorum nodes drain n1`. */
export interface Action {
  /** What the action's argument is, for error messages. Absent if it takes none. */
  readonly names?: string;
  /** More arguments may follow. */
  readonly many?: boolean;
  /** The command's own flags that apply to this action. */
  readonly flags: readonly Setting<unknown>[];
  readonly run: (context: Context, which: string) => Promise<number>;
}

/**
 * Builds a command from actions. A flag that does not apply to the action is rejected, because the user
 * expects it to have an effect.
 * @param bare - runs if no action is given
 */
export function withActions(
  name: string,
  own: readonly Setting<unknown>[],
  bare: Action,
  actions: Readonly<Record<string, Action>>,
): Run {
  return (context) => {
    const { args, values } = context;
    const [action, which = "", ...more] = args;
    const found = action === undefined ? bare : Object.hasOwn(actions, action) ? actions[action] : undefined;
    if (found === undefined) {
      const known = Object.keys(actions).join(", ");
      const given = JSON.stringify(withoutPassword(action ?? ""));
      throw new UsageError(`${name}: unknown action ${given}: expected one of ${known}`);
    }
    const full = action === undefined ? name : `${name} ${action}`;
    if (found.names === undefined && which !== "") throw tooManyArguments(full, [which, ...more]);
    if (found.names !== undefined && which === "") throw new UsageError(`${full}: missing ${found.names}`);
    if (more.length > 0 && found.many !== true) throw tooManyArguments(full, more);
    for (const setting of own) {
      if (found.flags.includes(setting) || values.source(setting) !== "flag") continue;
      throw new UsageError(`${full}: --${setting.flag} does not apply`);
    }
    return found.run(context, which);
  };
}
