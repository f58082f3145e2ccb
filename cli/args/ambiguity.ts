import type { Command } from "../command.ts";
import { environmentName, type Sources, UsageError } from "./setting.ts";

/**
 * Finds the settings whose value may not be the one that the user meant. Of a repeated flag the last value
 * counts, and an empty variable counts as unset. Messages omit the values, which may be secrets.
 * @returns a warning for each
 * @throws UsageError if a flag that decides what is deleted or overwritten has several values
 */
export function checkAmbiguity(
  { name, settings, targets = [] }: Command,
  { flags, environment }: Sources,
): readonly string[] {
  return settings.flatMap((setting) => {
    const { flag, repeats, value } = setting;
    const given = flags.get(flag);
    const isTarget = targets.includes(setting);
    if (given === undefined) {
      const variable = environmentName(flag);
      return isTarget && environment[variable] === "" ? [`${variable} is empty, and counts as unset`] : [];
    }
    if (repeats || value === undefined || new Set(given).size === 1) return [];
    if (isTarget) throw new UsageError(`${name}: --${flag} is given more than once, with different values`);
    return [`--${flag} is given more than once; the last value counts`];
  });
}
