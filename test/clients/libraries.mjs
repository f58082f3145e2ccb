// Usage: libraries.mjs LIBRARY PID PORT...; see redis-locks.ts. The tag keeps all keys in one shard.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { Redis } from "ioredis";
import { RedisStore } from "rate-limit-redis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import Redlock from "redlock";

const [name, pid, ...ports] = process.argv.slice(2);
const key = `{${name}}count`;

/** Each takes a connection, and returns a function that counts once and returns the count. */
const counters = {
  "rate-limiter-flexible": (redis) => {
    const limiter = new RateLimiterRedis({ storeClient: redis, points: 1000, duration: 600 });
    return async () => (await limiter.consume(key)).consumedPoints;
  },
  "rate-limit-redis": async (redis) => {
    const store = new RedisStore({ sendCommand: (command, ...args) => redis.call(command, ...args) });
    await store.init({ windowMs: 600_000 });
    return async () => (await store.increment(key)).totalHits;
  },
  redlock: (redis) => {
    const redlock = new Redlock([redis]);
    return async () => {
      let lock;
      // By default the library gives up after ten attempts.
      while (lock === undefined) lock = await redlock.acquire([`${key}:lock`], 30_000).catch(() => undefined);
      const count = Number(await redis.get(key)) + 1;
      await redis.set(key, count);
      await (await lock.extend(30_000)).unlock();
      return count;
    };
  },
};

const counts = [];
const work = async (_, worker) => {
  const redis = new Redis({ port: Number(ports[worker % ports.length]) });
  const count = await counters[name](redis);
  for (let i = 0; i < 10; i++) if (counts.push(await count()) === 50) process.kill(Number(pid), "SIGKILL");
  redis.disconnect();
};
await Promise.all(Array.from({ length: 20 }, work));
assert.deepEqual(
  counts.sort((a, b) => a - b),
  Array.from({ length: 200 }, (_, i) => i + 1),
);
process.stdout.write(
  `${name} ${JSON.parse(readFileSync(`node_modules/${name}/package.json`, "utf8")).version}`,
);
