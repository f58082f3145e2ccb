/**
 * Writes and reads every key through `/v1/batch`, which is several times faster than single requests.
 * @module
 */
import { seededRandom } from "#runtime";
import { type HostPort, keyName } from "./requests.ts";

export interface Bulk {
  readonly hosts: readonly HostPort[];
  readonly keys: number;
  readonly valueBytes: number;
  /** Defaults to `keyName`. */
  readonly keyOf?: (key: number) => string;
}

interface Result {
  readonly value?: unknown;
  readonly error?: unknown;
}

const batchBytes = 2 * 2 ** 20;
const operationsMax = 1_000;
const inFlight = 3;
const attemptsMax = 10;
/**
 * The number of different values. They overlap in one random text, too far apart for the store to compress
 * them.
 */
const valueCount = 1_021;

export function writeAll(bulk: Bulk): Promise<void> {
  const valueAt = valuesOf(bulk);
  return eachKey(
    bulk,
    (name, key) => `{"put":{"key":"${name}","value":"${valueAt(key)}"}}`,
    () => true,
  );
}

/** @throws Error if a key lacks the value that `writeAll` gave it */
export function readAll(bulk: Bulk): Promise<void> {
  const valueAt = valuesOf(bulk);
  return eachKey(
    bulk,
    (name) => `{"get":{"key":"${name}"}}`,
    (key, { value }) => value === valueAt(key),
  );
}

/** Gives a counter this many versions. A batch that is repeated would add more. */
export async function incrementOften(hosts: readonly HostPort[], key: string, times: number): Promise<void> {
  const operation = `{"increment":{"key":"${key}","by":1}}`;
  await eachKey(
    { hosts, keys: times, valueBytes: 1 },
    () => operation,
    () => true,
  );
}

function valuesOf({ valueBytes }: Bulk): (key: number) => string {
  const step = Math.min(valueBytes, 4096);
  const text = Buffer.from(seededRandom("bulk").hex(valueCount * step + valueBytes), "hex").toString(
    "base64",
  );
  return (key) => text.slice((key % valueCount) * step, (key % valueCount) * step + valueBytes);
}

async function eachKey(
  { hosts, keys, valueBytes, keyOf = keyName }: Bulk,
  operationOf: (name: string, key: number) => string,
  isRight: (key: number, result: Result) => boolean,
): Promise<void> {
  const size = Math.min(operationsMax, Math.ceil(batchBytes / valueBytes));
  let next = 0;
  const work = async (_: unknown, worker: number): Promise<void> => {
    const { host, port } = hosts[worker % hosts.length] as HostPort;
    while (next < keys) {
      const from = next;
      next += size;
      const operations = Array.from({ length: Math.min(size, keys - from) }, (_, at) =>
        operationOf(keyOf(from + at), from + at),
      );
      const results = await send(`http://${host}:${port}/v1/batch`, `{"ops":[${operations.join(",")}]}`);
      const wrong = results.findIndex((result, at) => !isRight(from + at, result));
      if (wrong >= 0) throw new Error(`${keyOf(from + wrong)} has a wrong value`);
    }
  };
  await Promise.all(Array.from({ length: inFlight }, work));
}

/** Repeats a batch that failed in whole or in part, which is harmless for these operations. */
async function send(url: string, body: string): Promise<readonly Result[]> {
  for (let attempt = 1; ; attempt++) {
    const response = await fetch(url, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body,
    });
    const parsed = (await response.json()) as Result & { readonly results?: readonly Result[] };
    const failed =
      parsed.results === undefined ? parsed : parsed.results.find(({ error }) => error !== undefined);
    if (failed === undefined) return parsed.results ?? [];
    if (attempt === attemptsMax) throw new Error(`a batch failed: ${JSON.stringify(failed)}`);
  }
}
