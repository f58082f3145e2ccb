import { parseArgs } from "node:util";
import { UsageError } from "./host.ts";

/** The size of a full run. A smaller one is shown as short. */
export const full = { seeds: 500, minutes: 5 } as const;
const short = { seeds: 4, minutes: 0.25 } as const;
/** The simulator's watchdog holds a seed in 32 bits. */
const seedMax = 2 ** 31 - 1;
const seedsMax = 1_000_000;
const minutesMax = 24 * 60;

export const usage: string = `usage: npm run verify -- [OPTION...]
  --only PART,...  Run only these parts, and keep the results of the others
  --list           List the parts
  --resume         Keep what has passed on this commit, with a clean tree and the same options
  --short          Run ${short.seeds} seeds and ${short.minutes} minutes; the table shows such parts as short
  --seeds N        Run N seeds in each simulator part (default ${full.seeds})
  --from S         Start at seed S (default: a random one)
  --minutes M      Inject faults for M minutes in each chaos part (default ${full.minutes})
  --setup          Install what the parts need, and run none
exit code: 0 all passed, 1 a part failed, 2 bad arguments or state, 3 a part was skipped, 130 interrupted`;

export interface Options {
  readonly action: "run" | "setup" | "list" | "help";
  /** Undefined selects all parts. */
  readonly only: readonly string[] | undefined;
  readonly isResumed: boolean;
  readonly seeds: number;
  readonly from: number | undefined;
  readonly minutes: number;
}

/** @throws UsageError */
export function parseOptions(args: readonly string[]): Options {
  const values = parseFlags(args);
  const defaults = values.short === true ? short : full;
  const minutes = Number(values.minutes ?? defaults.minutes);
  if (!(minutes > 0 && minutes <= minutesMax))
    throw new UsageError(`--minutes must be above 0 and at most ${minutesMax}, not "${values.minutes}"`);
  const seeds = values.seeds === undefined ? defaults.seeds : integerOf("--seeds", values.seeds, seedsMax);
  return {
    action: (["help", "list", "setup"] as const).find((flag) => values[flag] === true) ?? "run",
    only: values.only?.flatMap((names) => names.split(",")),
    isResumed: values.resume === true,
    seeds,
    from: values.from === undefined ? undefined : integerOf("--from", values.from, seedMax - seeds),
    minutes,
  };
}

function parseFlags(args: readonly string[]) {
  const [text, flag] = [{ type: "string" }, { type: "boolean" }] as const;
  const options = {
    only: { type: "string", multiple: true },
    seeds: text,
    from: text,
    minutes: text,
    short: flag,
    resume: flag,
    list: flag,
    setup: flag,
    help: flag,
  } as const;
  try {
    return parseArgs({ args: [...args], options }).values;
  } catch (error) {
    throw new UsageError(`${(error as Error).message}\n${usage}`);
  }
}

function integerOf(flag: string, text: string, max: number): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text);
  throw new UsageError(`${flag} must be an integer from 1 to ${max}, not "${text}"`);
}
