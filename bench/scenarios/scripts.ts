/** A rate limiter's script on one hot key, beside plain `INCR`. @module */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { inheritedEnvironment, startRedisCluster } from "#test/support";
import { ratioText } from "../report/comparison.ts";
import { median } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import type { Run } from "../run.ts";

const connections = 64;
const turns = { count: 5, ms: 3_000, warmUpMs: 8_000 };

const limiter = `
local hits = redis.call("INCR", KEYS[1])
local left = redis.call("PTTL", KEYS[1])
if left < 0 then
  redis.call("PEXPIRE", KEYS[1], ARGV[1])
  left = tonumber(ARGV[1])
end
return {hits, left}`;

/** Calls per second, in alternating turns. */
export interface ScriptRates {
  readonly script: readonly number[];
  readonly plain: readonly number[];
}

/** @throws Error if a call fails, or if the counts have a gap or a repeat */
export async function measureScripts(run: Run): Promise<ScriptRates> {
  const folder = join(run.directory, "scripts");
  const { ports } = await startRedisCluster(
    { folder, defer: (end) => run.scope.defer(end) },
    inheritedEnvironment(),
  );
  const sockets = Array.from({ length: connections }, (_, i) =>
    connect({ host: "127.0.0.1", port: ports[i % ports.length] ?? 0, noDelay: true }),
  );
  run.scope.defer(() => {
    for (const socket of sockets) socket.destroy();
  });
  await Promise.all(sockets.map((socket) => call(socket, encode(["SCRIPT", "LOAD", limiter]))));
  const sha = createHash("sha1").update(limiter).digest("hex");
  const rates = { script: [] as number[], plain: [] as number[] };
  for (let turn = 0; turn <= turns.count; turn++) {
    const ms = turn === 0 ? turns.warmUpMs : turns.ms;
    const plain = await count(sockets, ["INCR", `plain:${turn}`], ms);
    const script = await count(sockets, ["EVALSHA", sha, "1", `limit:${turn}`, "600000"], ms);
    run.log(`INCR ${Math.round(plain)}/s, script ${Math.round(script)}/s`);
    if (turn === 0) continue;
    rates.plain.push(plain);
    rates.script.push(script);
  }
  return rates;
}

/** Keeps one call in flight on each connection. @returns the calls per second */
async function count(sockets: readonly Socket[], words: readonly string[], ms: number): Promise<number> {
  const command = encode(words);
  const counts: number[] = [];
  const startMs = performance.now();
  const loop = async (socket: Socket): Promise<void> => {
    while (performance.now() - startMs < ms)
      counts.push(Number(/:(\d+)/.exec(await call(socket, command))?.[1]));
  };
  await Promise.all(sockets.map(loop));
  const perSecond = (1000 * counts.length) / (performance.now() - startMs);
  if (counts.sort((a, b) => a - b).some((value, i) => value !== i + 1))
    throw new Error(`${words[0]} has not counted exactly`);
  return perSecond;
}

/** A short reply arrives in one piece. */
async function call(socket: Socket, command: Buffer): Promise<string> {
  socket.write(command);
  const reply = String((await once(socket, "data"))[0]);
  if (reply.startsWith("-")) throw new Error(reply);
  return reply;
}

function encode(words: readonly string[]): Buffer {
  return Buffer.from(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`);
}

export function scriptsReport({ script, plain }: ScriptRates): string {
  const columns = ["script calls/s", "INCR calls/s", "ratio (range)"].map((title) => ({ title }));
  return markdownTable(columns, [
    [formatNumber(median(script)), formatNumber(median(plain)), ratioText(script, plain)],
  ]);
}
