/** What the move of one replica of small rows costs, with the removal of the old one. @module */
import { join } from "node:path";
import { Kvorum as Client } from "#client";
import { writeAll } from "../../load/bulk.ts";
import { meterCores } from "../../report/cores.ts";
import { checkoutsOf, type Run, start } from "../../run.ts";
import { disableReshaping } from "../../servers/admin.ts";
import type { Kvorum } from "../../servers/kvorum.ts";
import { cpuUs } from "../../servers/proc.ts";
import { urlOf } from "../../servers/served.ts";
import { Application } from "../client/application.ts";
import { recordKey } from "../large/records.ts";
import { serviceClients } from "../service/measure.ts";
import type { ServiceResult, ServiceRound, ServiceSpec } from "../service/process.ts";
import { Mover, moveNodes } from "./mover.ts";
import { cellsOf, type MoveSample, type Phases, type Served, type Unserved } from "./report.ts";

/** Each move follows a phase of this length without one. */
const beforeMs = 3_000;
/** That phase excludes this time, in which clients reconnect, or the work of the last move ends. */
const leadInMs = 1_000;
const warmUpMs = 15_000;
const serviceKeys = 1_000;

interface Subject {
  readonly build: string;
  readonly kvorum: Kvorum;
  readonly mover: Mover;
  readonly service: Application<ServiceRound, ServiceResult>;
}

/**
 * Runs one cluster of each build at once, and measures them in turns. A turn has two moves: one beside a
 * service, and one on the idle cluster, because the service's CPU time varies by more than a move takes.
 * @throws Error if a call fails, or if the last new replica lacks a key
 */
export async function measureMoves(run: Run): Promise<readonly MoveSample[]> {
  const subjects: Subject[] = [];
  for (const [build, checkout] of checkoutsOf(run)) subjects.push(await startSubject(run, build, checkout));
  await Promise.all(subjects.map((subject) => serve(run, subject, "warm-up", subject.mover.idle(warmUpMs))));
  const samples: MoveSample[] = [];
  for (let turn = 1; turn <= run.movesTurns; turn++) {
    for (const subject of turn % 2 === 1 ? subjects : subjects.toReversed()) {
      const { build, kvorum, mover } = subject;
      const served = await move(mover, (phase, work) => serve(run, subject, `${turn}/${phase}`, work));
      const sentBefore = await mover.sentBytes();
      const unserved = await move(mover, (_, work) => meter(kvorum, work));
      const sample = { build, served, unserved, sentBytes: (await mover.sentBytes()) - sentBefore };
      run.log(`${turn}/${run.movesTurns} ${build}: ${cellsOf([sample]).join(" | ")}`);
      samples.push(sample);
    }
  }
  for (const { build, mover } of subjects) {
    const [found, written] = [await mover.countOnNewReplica(), run.movesKeys + serviceKeys];
    if (found !== written) throw new Error(`${build}: the new replica has ${found} of ${written} keys`);
  }
  return samples;
}

/** The cluster has the settings of `npm start`, and one more node to move to. */
async function startSubject(run: Run, build: string, checkout: string): Promise<Subject> {
  const { movesKeys: keys, valueBytes } = run;
  const main = join(checkout, "dist/node/main.js");
  const kvorum = await start(run, build, {
    main,
    nodes: moveNodes,
    layout: "range",
    shards: 1,
  });
  await disableReshaping(kvorum);
  run.log(`${build}: writing ${keys} keys`);
  await writeAll({ hosts: kvorum.hosts, keys, valueBytes, keyOf: recordKey });
  const urls = kvorum.hosts.map(urlOf);
  const spec: ServiceSpec = {
    system: "kvorum",
    urls,
    client: join(checkout, "dist/client/mod.js"),
    clients: serviceClients,
    keys: serviceKeys,
    valueBytes,
    amongRecords: keys,
  };
  const service = new Application<ServiceRound, ServiceResult>(spec, "../service/process");
  run.scope.defer(() => service.stop());
  // The first round connects, and writes the service's keys.
  await service.run({ perSecond: run.movesRate, durationMs: 1, seed: `${run.seed}/first` });
  return { build, kvorum, service, mover: new Mover(kvorum, new Client({ urls, timeout: "1m" })) };
}

async function move<T>(
  mover: Mover,
  measure: (phase: string, work: Promise<void>) => Promise<T>,
): Promise<Phases<T>> {
  await measure("lead-in", mover.idle(leadInMs));
  const before = await measure("before", mover.idle(beforeMs));
  const planned = await mover.plan();
  const copy = await measure("copy", mover.copy(planned));
  return { before, copy, removal: await measure("removal", mover.untilReclaimed(planned)) };
}

async function meter(kvorum: Kvorum, work: Promise<void>): Promise<Unserved> {
  const pids = kvorum.pids();
  const [startMs, startUs] = [performance.now(), cpuUs(pids)];
  await work;
  return { ms: performance.now() - startMs, cpuUs: cpuUs(pids) - startUs };
}

/** Runs the service until `work` ends. */
async function serve(
  run: Run,
  { build, service }: Subject,
  label: string,
  work: Promise<void>,
): Promise<Served> {
  const [startMs, coresSince] = [performance.now(), meterCores()];
  const round = {
    perSecond: run.movesRate,
    durationMs: Number.MAX_SAFE_INTEGER,
    seed: `${run.seed}/${label}`,
  };
  const [{ p99Us, failures, lastFailure }] = await Promise.all([
    service.run(round),
    work.finally(() => service.endRound()),
  ]);
  if (failures > 0) throw new Error(`${build}, ${label}: ${failures} calls failed: ${lastFailure}`);
  return { ms: performance.now() - startMs, p99Us, cores: coresSince() };
}
