/** The run of one part, and the clusters that it starts. @module */
import { join, resolve } from "node:path";
import { root, type Scope } from "#test/support";
import type { Contender, Entrant } from "./scenarios/client/application.ts";
import { etcdVersion, startEtcd } from "./servers/etcd.ts";
import { type Kvorum, type KvorumOptions, startKvorum } from "./servers/kvorum.ts";
import type { Settings } from "./settings.ts";

export interface Run extends Settings {
  /** The part's own. */
  readonly directory: string;
  /** It ends after the part. */
  readonly scope: Scope;
  readonly log: (line: string) => void;
}

/** Starts a cluster with a hash keyspace, unless `shape` says otherwise. */
export function start(
  { directory, shards, scope }: Run,
  name: string,
  shape: Partial<KvorumOptions> = {},
): Promise<Kvorum> {
  return startKvorum(
    { directory: join(directory, name), layout: "hash", shards, restart: false, ...shape },
    scope,
  );
}

/** The selected systems on each layout, and the build of `--baseline`, which has its own client. */
function entrantsOf({ systems, layouts, baseline }: Run): readonly Entrant[] {
  const entrants: Entrant[] = [];
  if (systems.includes("kvorum")) for (const layout of layouts) entrants.push({ name: "kvorum", layout });
  if (systems.includes("etcd") && etcdVersion() !== undefined) entrants.push({ name: "etcd" });
  if (baseline === undefined) return entrants;
  const client = resolve(baseline, "dist/client/mod.js");
  return [...entrants, ...layouts.map((layout): Entrant => ({ name: "baseline", layout, client }))];
}

/** The built checkouts by name: this one, and that of `--baseline`. */
export function checkoutsOf({ baseline }: Run): ReadonlyMap<string, string> {
  const checkouts = new Map([["kvorum", root]]);
  return baseline === undefined ? checkouts : checkouts.set("baseline", resolve(baseline));
}

export async function startContenders(run: Run): Promise<readonly Contender[]> {
  const contenders: Contender[] = [];
  for (const entrant of entrantsOf(run)) contenders.push(await startContender(run, entrant));
  return contenders;
}

function folderOf({ name, layout }: Entrant): string {
  return layout === undefined ? name : `${name}-${layout}`;
}

async function startContender(run: Run, entrant: Entrant): Promise<Contender> {
  const { directory, syncDelayMs, baseline = "", scope } = run;
  const { name, layout } = entrant;
  const folder = folderOf(entrant);
  if (layout === undefined) {
    const etcd = await startEtcd({ directory: join(directory, folder), syncDelayMs }, scope);
    return { ...etcd, ...entrant };
  }
  const build = name === "baseline" ? { main: resolve(baseline, "dist/node/main.js") } : {};
  const shards = layout === "range" ? 1 : run.shards;
  return { ...(await start(run, folder, { ...build, layout, shards, syncDelayMs })), ...entrant };
}
