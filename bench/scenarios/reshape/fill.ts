/** Writes the data that the reshape scenarios move. @module */
import { Agent, request } from "node:http";
import type { Random } from "#runtime";
import type { HostPort } from "../../load/requests.ts";

export interface FillOptions {
  readonly hosts: readonly HostPort[];
  readonly bytes: number;
  readonly valueBytes: number;
  readonly random: Random;
}

const writers = 32;
/** Writes may time out while the disk queue is full. */
const triesMax = 10;
/** Distinct values. More would only cost memory. */
const valueCount = 64;

/** Writes random values under distinct keys. @returns the value bytes written to each shard */
export async function fill(options: FillOptions): Promise<ReadonlyMap<number, number>> {
  const { hosts, bytes, valueBytes, random } = options;
  const values = Array.from({ length: valueCount }, () => Buffer.from(random.hex(valueBytes), "hex"));
  const agent = new Agent({ keepAlive: true, maxSockets: writers });
  const perShard = new Map<number, number>();
  const count = Math.ceil(bytes / valueBytes);
  let next = 0;
  const write = async (): Promise<void> => {
    for (let at = next++; at < count; at = next++) {
      const host = hosts[at % hosts.length];
      const value = values[at % valueCount];
      if (host === undefined || value === undefined) throw new Error("hosts and values are needed");
      const shard = await putWithRetries(agent, host, `fill/${at}`, value);
      perShard.set(shard, (perShard.get(shard) ?? 0) + valueBytes);
    }
  };
  await Promise.all(Array.from({ length: writers }, write));
  agent.destroy();
  return perShard;
}

/** Retries are safe, because they write the same value under the same key. */
async function putWithRetries(agent: Agent, host: HostPort, key: string, value: Buffer): Promise<number> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await put(agent, host, key, value);
    } catch (error) {
      if (attempt === triesMax) throw error;
    }
  }
}

/** @returns the id of the key's shard */
function put(agent: Agent, { host, port }: HostPort, key: string, value: Buffer): Promise<number> {
  return new Promise((resolve, reject) => {
    const headers = { "Content-Length": value.length };
    const path = `/v1/kv/${key}?timeout=30s`;
    const outgoing = request({ agent, host, port, method: "PUT", path, headers }, (response) => {
      response.resume().once("end", () => {
        if (response.statusCode === 200) resolve(Number(response.headers["kvorum-shard"]));
        else reject(new Error(`PUT ${key}: ${response.statusCode}`));
      });
    });
    outgoing.once("error", reject);
    outgoing.end(value);
  });
}
