import { BackupError, type JsonBytes } from "#backup";
import { plural } from "#runtime";
import { print } from "../../api/documents.ts";
import type { Context } from "../../command.ts";
import { KeyProgress } from "../../output/key-progress.ts";
import type { Checked } from "./check.ts";
import { allow, type Risk, skip } from "./flags.ts";
import { Omissions } from "./omissions.ts";
import type { Replaced } from "./replacements.ts";
import { excerpt, type Notes, type Source } from "./source.ts";

interface Counts {
  readonly imported: number;
  readonly expired: number;
}

/** The output of an import: the result on stdout, and progress, warnings and omissions on stderr. */
export class Report implements Notes {
  readonly progress: KeyProgress;
  readonly omissions: Omissions;
  readonly #context: Context;
  readonly #leftOut = new Map<string, number>();

  constructor(context: Context) {
    this.#context = context;
    this.progress = new KeyProgress(context.io);
    this.omissions = new Omissions(context.values.get(skip, []));
  }

  log(text: string): void {
    this.progress.hide();
    this.#context.io.err(`kvorum: ${text}\n`);
  }

  warn(text: string): void {
    this.log(`warning: ${text}`);
  }

  leaveOut(reason: string, count = 1): void {
    this.#leftOut.set(reason, (this.#leftOut.get(reason) ?? 0) + count);
  }

  cannotImport(kind: string, key: JsonBytes | undefined, count = 1): void {
    this.leaveOut(kind, count);
    this.omissions.add(kind, count, key === undefined ? undefined : excerpt(key));
  }

  allows(risk: Risk): boolean {
    return this.#context.values.get(allow, []).includes(risk);
  }

  /**
   * @param replaced - an error if the keys could not be counted
   * @returns the exit code
   */
  printImport(source: Source, { imported, expired }: Counts, replaced: Replaced | BackupError): number {
    const isCounted = !(replaced instanceof BackupError);
    if (!isCounted) this.warn(`cannot tell how many keys were replaced: ${replaced.message}`);
    else if (replaced.count > 0) this.log(`replaced ${replacedText(replaced)}`);
    const result = { imported, expired, replaced: isCounted ? replaced.count : null };
    return this.#print(source, result, `imported ${plural(imported, "key")}\n`);
  }

  /** @returns the exit code */
  printDryRun(source: Source, { live, expired, samples }: Checked, replaced: Replaced): number {
    const result = { imported: live, expired, replaced: replaced.count, dry_run: true };
    const lines = [
      `would import ${plural(live, "key")}${live > 0 ? ", starting with" : ""}`,
      ...samples.map(({ key, value }) => `  ${excerpt(key)} ${excerpt(value)}`),
      `would replace ${replacedText(replaced)}`,
    ];
    return this.#print(source, result, `${lines.join("\n")}\n`);
  }

  #print({ name, unit }: Source, result: Counts, text: string): number {
    this.progress.hide();
    const { imported, expired } = result;
    const reasons = [...this.#leftOut].sort();
    const leftOut = reasons.reduce((sum, [, count]) => sum + count, 0);
    if (imported + expired + leftOut === 0) this.warn(`${name} has no rows`);
    if (expired > 0) this.log(`skipped ${plural(expired, "key")} that had expired`);
    if (leftOut === 0) return print(this.#context, result, () => text);
    const counts = reasons.map(([reason, count]) => `${reason.replaceAll("_", " ")}: ${count}`);
    // What a table leaves out, such as its title, has no key.
    this.log(`left out ${plural(leftOut, unit === "row" ? unit : "key")} (${counts.join(", ")})`);
    return print(this.#context, { ...result, left_out: Object.fromEntries(reasons) }, () => text);
  }
}

function replacedText({ count, first }: Replaced): string {
  const example = first === undefined ? "" : `, first "${excerpt(first)}" (--prefix keeps sources apart)`;
  return `${plural(count, "existing key")}${example}`;
}
