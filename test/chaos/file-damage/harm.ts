/**
 * The ways in which the drill damages a file.
 * @module
 */
import { rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Random } from "#runtime";
import type { BadSector } from "../../support/launcher/bad-sector.ts";
import { pick } from "./history.ts";
import type { FileCopy } from "./prepare.ts";
import { haveInterchangeableBlob, kindOf, structuresOf } from "./structure.ts";

export interface Target extends FileCopy {
  readonly dir: string;
  /** Earlier copies of all files. */
  readonly copies: readonly FileCopy[];
  readonly sector: BadSector;
  readonly random: Random;
}

/** Damages the target. @returns a description of the damage */
type Harm = (target: Target) => string;

export const harmKinds = ["flip", "zero", "truncate", "delete", "restore", "EIO"] as const;
export type HarmKind = (typeof harmKinds)[number];

export const harms: Readonly<Record<HarmKind, Harm>> = {
  flip: (target) => {
    const { start, inside } = positionIn(target);
    const bit = target.random.below(8);
    const content = Buffer.from(target.content);
    content.writeUInt8(content.readUInt8(inside) ^ (1 << bit), inside);
    writeFileSync(pathOf(target), content);
    return `flipped bit ${bit} at ${start}+${inside - start}`;
  },
  zero: (target) => {
    const { start } = positionIn(target);
    const bytes = pick(target.random, [512, 4096, 32 * 1024]);
    const from = target.random.chance(0.5) ? start : start - (start % bytes);
    const to = Math.min(from + bytes, target.content.length);
    writeFileSync(pathOf(target), Buffer.from(target.content).fill(0, from, to));
    return `zeroed ${from} to ${to}`;
  },
  truncate: (target) => {
    const { start, inside } = positionIn(target);
    const bytes = pick(target.random, [start, start, inside, 0]);
    truncateSync(pathOf(target), bytes);
    return `truncated to ${bytes}`;
  },
  delete: (target) => {
    rmSync(pathOf(target));
    return "deleted";
  },
  restore: (target) => {
    // A file that never changes receives the content of an older file of its kind, or else half of its own.
    const others = target.copies.filter(
      (copy) => !copy.content.equals(target.content) && !isUndetectable(copy, target),
    );
    const half = { name: target.name, content: target.content.subarray(0, target.content.length >> 1) };
    const [candidates = [half]] = [
      others.filter(({ name }) => name === target.name),
      others.filter(({ name }) => kindOf(name) === kindOf(target.name)),
    ].filter(({ length }) => length > 0);
    const { name, content } = pickRecent(target.random, candidates);
    writeFileSync(pathOf(target), content);
    return `replaced by ${content.length} bytes of an older ${name}`;
  },
  EIO: (target) => {
    const { inside } = positionIn(target);
    const offset = inside - (inside % 512);
    target.sector.fail(pathOf(target), { offset });
    return `unreadable at ${offset}`;
  },
};

/** One node cannot detect this replacement. `test/integration/scrub.test.ts` shows that a scrub does. */
function isUndetectable(copy: FileCopy, target: FileCopy): boolean {
  const areBlobs = kindOf(copy.name) === "blob" && kindOf(target.name) === "blob";
  return areBlobs && haveInterchangeableBlob(copy.content, target.content);
}

/** Prefers the last choice, because damage to the newest file or record resembles a crash. */
export function pickRecent<T>(random: Random, choices: readonly T[]): T {
  return pick(random, random.chance(0.4) ? choices.slice(-1) : choices);
}

/** Chooses a structure, and a byte either in it or anywhere before the next one. */
function positionIn({ name, content, random }: Target): { readonly start: number; readonly inside: number } {
  if (random.chance(0.2)) {
    const anywhere = random.below(content.length);
    return { start: anywhere, inside: anywhere };
  }
  const structures = structuresOf(name, content);
  const { offset, bytes } = pickRecent(random, structures);
  const next = structures.find((other) => other.offset > offset)?.offset ?? offset + bytes;
  return { start: offset, inside: offset + random.below(random.chance(0.7) ? bytes : next - offset) };
}

function pathOf({ dir, name }: Target): string {
  return join(dir, name);
}
