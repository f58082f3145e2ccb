/** The generated sections of docs/benchmarks.md. All of them come from one build on one machine. @module */
import { type PartName, partNames } from "../settings.ts";
import { buildOf, conditionsOf, type Environment } from "./machine.ts";

/** Stands in a section from the start of a run until its part has ended. */
export const pending = "Not measured.";

const isWhole = (only: readonly PartName[]): boolean => partNames.every((name) => only.includes(name));

/** @returns why a run of these parts must not write to the page */
export function obstacleOf(
  page: string,
  only: readonly PartName[],
  environment: Environment,
): string | undefined {
  if (environment.commit === null || environment.commit.endsWith("-dirty"))
    return "the build is not that of a commit";
  const missing = Object.keys(environment.peers).filter((name) => environment.peers[name] === undefined);
  if (missing.length > 0) return `not installed: ${missing.join(", ")}`;
  if (isWhole(only) || page.includes(buildOf(environment))) return undefined;
  return "its other figures are from another build or machine, so run all parts";
}

/** Empties the sections that the run will write, so that one which stops early leaves no older figures. */
export function startPage(page: string, only: readonly PartName[], environment: Environment): string {
  const emptied = only.reduce((text, name) => replaceSection(text, name, pending), page);
  return isWhole(only) ? replaceSection(emptied, "conditions", conditionsOf(environment)) : emptied;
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
