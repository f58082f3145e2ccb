/**
 * The application of the client benchmark. It keeps one client for its whole life, so that the client's code
 * is compiled and its connections are open when a measurement starts.
 * @module
 */
import { setTimeout as pause } from "node:timers/promises";
import { seededRandom } from "#runtime";
import { keyName } from "../../load/requests.ts";
import { type Loop, type LoopResult, runLoop } from "./closed-loop.ts";
import { connect, type Store, type StoreSpec } from "./stores.ts";

/** A `transfer` is between two of as many accounts as there are keys. */
export type ClientCall = "put" | "get" | "transfer";

export interface ApplicationSpec extends StoreSpec {
  readonly keys: number;
  readonly valueBytes: number;
}

export interface Round extends Loop {
  /** An `insert` puts a new key, at a random place in the key order. */
  readonly call: ClientCall | "insert" | "put-ttl";
  /** The choice of keys; by default uniform. `skewed` gives 1 % of the keys a third of the calls. */
  readonly order?: "ascending" | "skewed";
  readonly seed: string;
}

export interface RoundResult extends LoopResult {
  /** The sum of all accounts after a round of transfers. Anything but 0 means that one was not atomic. */
  readonly sum: number;
}

const spec = JSON.parse(process.argv[2] ?? "") as ApplicationSpec;
const connected = connect(spec);
const keys = Array.from({ length: spec.keys }, (_, at) => keyName(at));
const valueSource = seededRandom("values");
const values = Array.from({ length: 1024 }, () => Buffer.from(valueSource.hex(spec.valueBytes), "hex"));
let ascending = 0;

async function run(round: Round): Promise<RoundResult> {
  const { call, seed } = round;
  const store = await connected;
  const random = seededRandom(seed);
  const transfer = (accounts: number): Promise<unknown> => {
    const from = random.below(accounts);
    return store.transfer(`account-${from}`, `account-${(from + 1 + random.below(accounts - 1)) % accounts}`);
  };
  const get = async (key: string): Promise<void> => {
    if ((await store.get(key)) !== spec.valueBytes) throw new Error(`${key} has a wrong value`);
  };
  const nextIndex = (): number => {
    if (round.order === "ascending") return ascending++ % keys.length;
    if (round.order === undefined) return random.below(keys.length);
    return Math.floor(keys.length * (random.below(2 ** 20) / 2 ** 20) ** 4);
  };
  const result = await runLoop(round, () => {
    const key = call === "insert" ? `new/${random.hex(8)}` : (keys[nextIndex()] as string);
    if (call === "get") return get(key);
    if (call === "transfer") return transfer(Math.max(2, keys.length));
    const value = values[random.below(values.length)] as Buffer;
    return call === "put-ttl" ? store.putWithTtl(key, value) : store.put(key, value);
  });
  return { ...result, sum: call === "transfer" ? await settledSum(store) : 0 };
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
