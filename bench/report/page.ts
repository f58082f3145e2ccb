/** The generated sections of the documents. All of them come from one build on one machine. @module */
import { largePartNames, mainPartNames, type PartName, partNames } from "../settings.ts";
import { type Headline, headlineTable } from "./headlines.ts";
import { buildOf, conditionsOf, type Environment } from "./machine.ts";

export interface PartResult {
  /** The part's section, in Markdown. */
  readonly report: string;
  /** Its rows of the README's table. */
  readonly headlines?: readonly Headline[];
}

/** What a whole run has measured, with the parts that were repeated since. */
export interface Results {
  /** At the start of the whole run. */
  readonly environment: Environment;
  readonly parts: Readonly<Partial<Record<PartName, PartResult>>>;
}

type Section = PartName | "conditions" | "headlines";

/** The sections of each document, by its path in the repository. */
export const pages: Readonly<Record<string, readonly Section[]>> = {
  "README.md": ["headlines"],
  "docs/benchmarks.md": ["conditions", ...mainPartNames],
  "docs/benchmarks-large-data.md": ["conditions", ...largePartNames],
};

/** The parts that have headlines, in the order of the README's table. */
const headlineParts: readonly PartName[] = ["service", "client", "balance", "redis", "large", "shards"];

/** The text of a section whose part has not succeeded yet. */
export const pending = "Not measured.";

export function isWholeRun(only: readonly PartName[]): boolean {
  return partNames.every((name) => only.includes(name));
}

/**
 * A whole run starts without results, so that one which stops early leaves no older figures.
 * @param stored - the results of the last run that wrote the pages
 * @returns the results that a run of these parts adds to, or why it must not write the pages
 */
export function startResults(
  stored: Results | undefined,
  only: readonly PartName[],
  environment: Environment,
): Results | { readonly obstacle: string } {
  if (environment.commit === null || environment.commit.endsWith("-dirty"))
    return { obstacle: "the build is not that of a commit" };
  const missing = Object.keys(environment.peers).filter((name) => environment.peers[name] === undefined);
  if (missing.length > 0) return { obstacle: `not installed: ${missing.join(", ")}` };
  if (isWholeRun(only)) return { environment, parts: {} };
  if (stored !== undefined && buildOf(stored.environment) === buildOf(environment)) return stored;
  return { obstacle: "no whole run has started with this build on this machine, so run all parts" };
}

export function renderPage(document: string, sections: readonly Section[], results: Results): string {
  const textOf = (section: Section): string => {
    if (section === "conditions") return conditionsOf(results.environment);
    return section === "headlines" ? headlinesOf(results) : (results.parts[section]?.report ?? pending);
  };
  return sections.reduce((text, section) => replaceSection(text, section, textOf(section)), document);
}

/** Names the parts whose rows are missing, because they could be the losses. */
export function headlinesOf({ environment, parts }: Results): string {
  const headlines = headlineParts.flatMap((name) => parts[name]?.headlines ?? []);
  if (headlines.length === 0) return pending;
  const missing = headlineParts.filter((name) => (parts[name]?.headlines ?? []).length === 0);
  const { version, node, machine } = environment;
  return [
    headlineTable(headlines),
    ...(missing.length > 0 ? [`${pending} The rows of these parts are missing: ${missing.join(", ")}.`] : []),
    `Kvorum ${version} under Node ${node}, on ${machine}.`,
  ].join("\n\n");
}

/**
 * Replaces the text between `<!-- bench:NAME -->` and `<!-- /bench:NAME -->`.
 * @throws Error unless the document contains each marker once, in this order
 */
export function replaceSection(document: string, section: string, text: string): string {
  const [begin, end] = [`<!-- bench:${section} -->`, `<!-- /bench:${section} -->`];
  const parts = document.split(begin);
  const [before = "", after = ""] = parts;
  const rest = after.split(end);
  if (parts.length !== 2 || rest.length !== 2 || before.includes(end)) {
    throw new Error(`the document needs ${begin} and ${end}, once each`);
  }
  return `${before}${begin}\n\n${text.trim()}\n\n${end}${rest[1] ?? ""}`;
}
