/**
 * Damages one file in each of many copies of stopped stores, on real RocksDB. Each copy must have all that it
 * has acknowledged, or record damage before it returns less (R7, R104, R116).
 * @module
 */
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { seededRandom } from "#runtime";
import { BadSector } from "../../support/launcher/bad-sector.ts";
import type { Scope } from "../../support/launcher/scope.ts";
import { type HarmKind, harmKinds, harms, pickRecent } from "./harm.ts";
import { prepareStore, readFiles, type Stop, type StoreSpec, stops } from "./prepare.ts";
import type { Outcome } from "./store.ts";
import { StoreProcess } from "./store-process.ts";
import { type FileKind, fileKinds, kindOf } from "./structure.ts";

export interface FileDrillOptions {
  /** The seed of the first store. Each later store has the next one. */
  readonly seed: number;
  readonly cases: number;
  readonly casesPerStore: number;
  readonly say: (line: string) => void;
}

export interface Case {
  readonly file: FileKind;
  readonly harm: HarmKind;
  readonly outcome: Outcome | "violation";
  readonly description: string;
}

interface Fixture {
  readonly folder: string;
  readonly sector: BadSector;
  readonly writer: StoreProcess;
  readonly examiner: StoreProcess;
}

/** The number of cases that apply each harm to each kind of file once. */
export const combinations: number = fileKinds.length * harmKinds.length;

/** The files and the harms start together again after this many cases, so the harms then shift by one. */
const cycle = 18;
/** A replacement costs as much as an examination, and hardly depends on the damage. */
const replacedShare = 0.1;

export async function fileDrill(scope: Scope, options: FileDrillOptions): Promise<readonly Case[]> {
  const folder = scope.folder();
  const sector = new BadSector(join(folder, "sector"));
  const fixture = {
    folder,
    sector,
    writer: new StoreProcess(),
    examiner: new StoreProcess(sector.environment),
  };
  scope.defer(() => fixture.writer.kill());
  scope.defer(() => fixture.examiner.kill());
  const cases: Case[] = [];
  for (let { seed } = options; cases.length < options.cases; seed++) {
    const store = { dir: join(folder, `store-${seed}`), seed, stop: stops[seed % stops.length] as Stop };
    const count = Math.min(options.casesPerStore, options.cases - cases.length);
    cases.push(...(await damageCopies(fixture, store, count)));
    rmSync(store.dir, { recursive: true });
    options.say(`store ${seed} (${store.stop}): ${cases.length} cases so far`);
  }
  return cases;
}

async function damageCopies(fixture: Fixture, store: StoreSpec, count: number): Promise<Case[]> {
  const { folder, sector, examiner } = fixture;
  const { seed } = store;
  const random = seededRandom(`damage/${seed}`);
  const copies = await prepareStore(fixture.writer, store, random);
  const files = readFiles(store.dir).filter(({ content }) => content.length > 0);
  const examineCopy = async (name: string, damage: (dir: string) => void): Promise<string> => {
    const dir = join(folder, `store-${seed}-${name}`);
    cpSync(store.dir, dir, { recursive: true });
    damage(dir);
    const response = await examiner.request({
      kind: "examine",
      dir,
      seed,
      isReplaced: random.chance(replacedShare),
    });
    sector.heal();
    if ("error" in response) await examiner.kill();
    rmSync(dir, { recursive: true });
    return "error" in response ? response.error : response.result;
  };
  const sound = await examineCopy("sound", () => {});
  if (sound !== "whole") throw new Error(`store ${seed} is sound, but its examination gave: ${sound}`);
  const cases: Case[] = [];
  // Consecutive stores continue through the combinations. A stopped store may lack a kind, such as a WAL.
  for (let turn = seed * count; cases.length < count; turn++) {
    const file = fileKinds[turn % fileKinds.length] as FileKind;
    const harm = harmKinds[(turn + Math.floor(turn / cycle)) % harmKinds.length] as HarmKind;
    const candidates = files.filter(({ name }) => kindOf(name) === file);
    if (candidates.length === 0) continue;
    const target = pickRecent(random, candidates);
    let description = `store ${seed} (${store.stop}), ${target.name} of ${target.content.length} bytes, `;
    const result = await examineCopy(`${turn}`, (dir) => {
      description += harms[harm]({ ...target, dir, copies, sector, random });
    });
    const outcome = result === "whole" || result === "damage" ? result : "violation";
    cases.push({ file, harm, outcome, description: `${description}: ${result}` });
  }
  return cases;
}
