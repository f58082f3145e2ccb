import { parseArgs } from "node:util";

export const mebibyte: number = 2 ** 20;

export const usage = `usage: npm run soak -- [--minutes 60] [--memory-mib 384] [--data-mib N] [--out DIR]
       npm run soak -- --report DIR
  --minutes     the duration of the workloads and faults, without the load and the final checks
  --memory-mib  the --memory of each node
  --data-mib    the size of the large data (default: twice a node's memory)
  --out         a new folder for the samples, the logs and the plot (default: in .cache/soak/)
  --report      only evaluate and plot the samples in DIR, also while its run continues`;

export interface SoakOptions {
  readonly minutes: number;
  readonly memoryMib: number;
  readonly dataMib: number;
}

export interface Arguments extends SoakOptions {
  readonly out: string | undefined;
  readonly report: string | undefined;
}

/** @throws Error for an unknown flag or a value out of range */
export function parseArguments(args: readonly string[]): Arguments {
  const text = { type: "string" } as const;
  const options = { minutes: text, "memory-mib": text, "data-mib": text, out: text, report: text };
  const { values } = parseArgs({ args: [...args], options });
  const integer = (flag: keyof typeof options, fallback: number, min: number, max: number): number => {
    const value = Number(values[flag] ?? fallback);
    if (Number.isInteger(value) && value >= min && value <= max) return value;
    throw new Error(`--${flag} must be an integer from ${min} to ${max}, not ${values[flag]}`);
  };
  const memoryMib = integer("memory-mib", 384, 256, 4_096);
  const minutes = integer("minutes", 60, 1, 1_440);
  const dataMib = integer("data-mib", 2 * memoryMib, 48, 16_384);
  return { minutes, memoryMib, dataMib, out: values.out, report: values.report };
}
