/**
 * The application of the client benchmark. It keeps one client for its whole life, so that the client's code
 * is compiled and its connections are open when a measurement starts.
 * @module
 */
import { setTimeout as pause } from "node:timers/promises";
import { seededRandom } from "#runtime";
import { keyName } from "../../load/requests.ts";
import { Histogram } from "../../report/histogram.ts";
import { cpuUs } from "../../servers/proc.ts";
import { connect, type Store, type StoreSpec } from "./stores.ts";

/** A `transfer` is between two of as many accounts as there are keys, a `hot-transfer` between two of 10. */
export type ClientCall = "put" | "get" | "transfer" | "hot-transfer";
const hotAccounts = 10;

export interface ApplicationSpec extends StoreSpec {
  readonly keys: number;
  readonly valueBytes: number;
}

export interface Round {
  /** An `insert` puts a new key, at a random place in the key order. */
  readonly call: ClientCall | "insert";
  readonly inFlight: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
  readonly seed: string;
  readonly serverPids: readonly number[];
}

export interface RoundResult {
  readonly calls: number;
  /** The sum of all accounts after a round of transfers. Anything but 0 means that one was not atomic. */
  readonly sum: number;
  readonly failures: number;
  readonly lastFailure: string;
  readonly seconds: number;
  readonly p50Us: number;
  readonly p99Us: number;
  /** Totals over the round. */
  readonly clientCpuUs: number;
  readonly serverCpuUs: number;
}

const spec = JSON.parse(process.argv[2] ?? "") as ApplicationSpec;
const connected = connect(spec);
const keys = Array.from({ length: spec.keys }, (_, at) => keyName(at));
const valueSource = seededRandom("values");
const values = Array.from({ length: 1024 }, () => Buffer.from(valueSource.hex(spec.valueBytes), "hex"));

/** A closed loop: each of `inFlight` callers starts its next call when its previous one has ended. */
async function run(round: Round): Promise<RoundResult> {
  const { call, inFlight, warmUpMs, measureMs, seed, serverPids } = round;
  const store = await connected;
  const random = seededRandom(seed);
  let latencies = new Histogram();
  let failures = 0;
  let lastFailure = "";
  let running = true;
  const transfer = (accounts: number): Promise<unknown> => {
    const from = random.below(accounts);
    return store.transfer(`account-${from}`, `account-${(from + 1 + random.below(accounts - 1)) % accounts}`);
  };
  const caller = async (): Promise<void> => {
    while (running) {
      const key = call === "insert" ? `new/${random.hex(8)}` : (keys[random.below(keys.length)] as string);
      const startMs = performance.now();
      try {
        if (call === "put" || call === "insert")
          await store.put(key, values[random.below(values.length)] as Buffer);
        else if (call !== "get") await transfer(call === "transfer" ? Math.max(2, keys.length) : hotAccounts);
        else if ((await store.get(key)) !== spec.valueBytes) throw new Error(`${key} has a wrong value`);
        latencies.record((performance.now() - startMs) * 1000);
      } catch (error) {
        failures++;
        lastFailure = String(error);
        // A call that fails without I/O would otherwise keep the round's timers from running.
        await pause(1);
      }
    }
  };
  const callers = Array.from({ length: inFlight }, caller);
  await pause(warmUpMs);
  const serverBefore = cpuUs(serverPids);
  const before = process.cpuUsage();
  const startMs = performance.now();
  latencies = new Histogram();
  failures = 0;
  await pause(measureMs);
  running = false;
  const { user, system } = process.cpuUsage(before);
  const result = {
    calls: latencies.total,
    failures,
    lastFailure,
    seconds: (performance.now() - startMs) / 1000,
    p50Us: latencies.quantileUs(0.5),
    p99Us: latencies.quantileUs(0.99),
    clientCpuUs: user + system,
    serverCpuUs: cpuUs(serverPids) - serverBefore,
  };
  await Promise.all(callers);
  return { ...result, sum: call.endsWith("transfer") ? await settledSum(store) : 0 };
}

/** A transfer whose call timed out may still commit during the first scan. */
async function settledSum(store: Store): Promise<number> {
  if ((await store.sum("account-")) === 0) return 0;
  await pause(5_000);
  return store.sum("account-");
}

process.on("message", (round: Round) => void run(round).then((result) => process.send?.(result)));
// Exit with the parent.
process.on("disconnect", () => process.exit());
