import type { Command } from "../command.ts";
import { environmentName, fileKey, type Setting, type Sources, UsageError } from "./setting.ts";

/** Without one of these, a command uses another cluster, keyspace or state, or omits a safeguard. */
const decisiveFlags = [
  "url",
  "config",
  "keyspace",
  "at",
  "snapshot",
  "dry-run",
  "plan",
  "encryption-key-file",
];

/**
 * Finds the settings whose value may not be the one that the user meant. Of a repeated flag the last value
 * counts, and an empty variable counts as unset. Messages omit the values, which may be secrets.
 * @returns a warning for each repeated flag
 * @throws UsageError if a flag that decides what is deleted or overwritten has several values, or if an empty
 * variable would select something else
 */
export function checkAmbiguity(command: Command, sources: Sources): readonly string[] {
  const { name, settings, targets = [] } = command;
  return settings.flatMap((setting) => {
    const { flag, repeats, value } = setting;
    const given = sources.flags.get(flag);
    if (given === undefined) {
      const variable = environmentName(flag);
      if (sources.environment[variable] === "" && isDecisive(command, setting, sources))
        throw new UsageError(`${name}: ${variable} is empty; unset it, or give --${flag}`);
      return [];
    }
    if (repeats || value === undefined || new Set(given).size === 1) return [];
    if (targets.includes(setting))
      throw new UsageError(`${name}: --${flag} is given more than once, with different values`);
    return [`--${flag} is given more than once; the last value counts`];
  });
}

/** Whether the command would act on something else if it took the setting's empty variable for unset. */
function isDecisive(command: Command, setting: Setting<unknown>, { file }: Sources): boolean {
  const { name, settings, targets = [] } = command;
  const { flag } = setting;
  // Compose and service units give a server an empty variable for each setting that has its default.
  if (!settings.some((each) => each.flag === "url")) return false;
  // A backup has all keyspaces either way.
  if (name === "backup" && flag === "keyspace") return false;
  // No token at all grants nothing, but the file's token may grant more than the intended one.
  if (flag === "token") return file?.keys[fileKey(flag)] !== undefined;
  return targets.includes(setting) || decisiveFlags.includes(flag);
}
