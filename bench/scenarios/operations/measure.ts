/** Measures each operation of the client, beside etcd's or beside a PUT. @module */
import type { Scope } from "#test/support";
import { type CoreUse, describeCores, meterCores } from "../../report/cores.ts";
import { disableSplits } from "../../servers/admin.ts";
import { usageOf } from "../../servers/proc.ts";
import {
  Application,
  type Contender,
  labelOf,
  type Origin,
  originOf,
  specOf,
} from "../client/application.ts";
import { assertSuccess } from "../throughput.ts";
import type { OperationRequest, OperationResult } from "./process.ts";
import { type RowName, rows } from "./rows.ts";

/** Unmeasured load before each turn, in which the clients reopen connections that were idle for too long. */
const leadInMs = 300;
/** The warm-up has this multiple of the rate, at which the code would stay cold. */
const warmUpFactor = 3;

export interface OperationsOptions {
  readonly operations: readonly RowName[];
  readonly operationsWarmUpSeconds: number;
  readonly operationsSeconds: number;
  readonly operationsTurns: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly seed: number;
  readonly log: (line: string) => void;
}

/** One turn. */
export interface OperationSample extends Origin {
  readonly row: RowName;
  /** The row's own operation, or the one beside it. */
  readonly operation: RowName;
  readonly p50Us: number;
  readonly p99Us: number;
  /** Per call, summed over the system's processes. */
  readonly serverCpuUs: number;
  readonly cores: CoreUse;
  readonly failures: number;
}

interface Target {
  readonly contender: Contender;
  readonly application: Application<OperationRequest, OperationResult>;
}

/** One side of a comparison. */
interface Side extends Target {
  readonly operation: RowName;
}

export async function measureOperations(
  contenders: readonly Contender[],
  options: OperationsOptions,
  scope: Scope,
): Promise<readonly OperationSample[]> {
  const targets = contenders.map((contender): Target => {
    const application: Target["application"] = new Application(
      specOf(contender, options),
      "../operations/process",
    );
    scope.defer(() => application.stop());
    return { contender, application };
  });
  options.log(`writing ${options.keys} keys to each system`);
  await Promise.all(contenders.filter(({ system }) => system === "kvorum").map(disableSplits));
  await Promise.all(targets.map(({ application }) => application.run({ kind: "preload" })));
  const samples: OperationSample[] = [];
  for (const row of options.operations) {
    const sides = targets.flatMap((target) => sidesOf(row, target));
    samples.push(...(await measureRow(row, sides, options)));
  }
  return samples;
}

function sidesOf(row: RowName, target: Target): readonly Side[] {
  const { beside } = rows[row];
  const own = { ...target, operation: row };
  if (beside === "etcd") return [own];
  if (target.contender.name === "etcd") return [];
  return target.contender.name === "baseline" ? [own] : [{ ...target, operation: beside }, own];
}

/** Warms the sides together, then measures them in turns of alternating order. */
async function measureRow(
  row: RowName,
  sides: readonly Side[],
  options: OperationsOptions,
): Promise<readonly OperationSample[]> {
  const { operationsWarmUpSeconds, operationsSeconds, operationsTurns, log } = options;
  const { perSecond } = rows[row];
  const run = (
    { application, operation }: Side,
    durationMs: number,
    label: string,
    factor = 1,
  ): Promise<OperationResult> =>
    application.run({
      kind: "round",
      operation,
      perSecond: perSecond === undefined ? undefined : factor * perSecond,
      durationMs,
      seed: `${options.seed}/${row}/${label}`,
    });
  for (const { application, operation } of sides) await application.run({ kind: "prepare", operation });
  // A process serves one request at a time, so its sides are warmed one after the other.
  for (const operation of new Set(sides.map((side) => side.operation))) {
    const warmed = sides.filter((side) => side.operation === operation);
    await Promise.all(
      warmed.map((side) => run(side, operationsWarmUpSeconds * 1000, "warm-up", warmUpFactor)),
    );
  }
  const samples: OperationSample[] = [];
  for (let turn = 1; turn <= operationsTurns; turn++) {
    for (const side of turn % 2 === 1 ? sides : sides.toReversed()) {
      const { contender, operation } = side;
      const pids = contender.pids();
      const cpuUs = (): number => pids.reduce((total, pid) => total + usageOf(pid).cpuUs, 0);
      if (perSecond !== undefined) await run(side, leadInMs, `${turn}/lead-in`);
      const beforeUs = cpuUs();
      const coresSince = meterCores();
      const { calls, lastFailure, ...result } = await run(side, operationsSeconds * 1000, `${turn}`);
      const cores = coresSince();
      const serverCpuUs = (cpuUs() - beforeUs) / calls;
      assertSuccess(contender, operation, { operations: calls, failures: result.failures, lastFailure });
      samples.push({ ...result, ...originOf(contender), row, operation, serverCpuUs, cores });
      const [p50, p99, cpu] = [result.p50Us, result.p99Us, serverCpuUs].map((us) => (us / 1000).toFixed(2));
      const figures = `p50 ${p50} ms, p99 ${p99} ms, server CPU ${cpu} ms, ${describeCores(cores)}`;
      log(`${turn}/${operationsTurns} ${operation} ${labelOf(contender)}: ${figures}`);
    }
  }
  for (const { application, operation } of sides) await application.run({ kind: "end", operation });
  return samples;
}
