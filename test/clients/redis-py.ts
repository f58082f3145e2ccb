import assert from "node:assert/strict";
import { runCommand } from "../support/launcher/command.ts";
import type { Check } from "./check.ts";
import { pythonWith } from "./programs.ts";

const connect = `
import sys, threading, redis

host, port = sys.argv[1].split(":")
r = redis.Redis(host=host, port=int(port))
`;

/** The keys have no hash tag, so they are spread over all shards. */
const pipelines = `
keys = [f"key:{i}" for i in range(50)]

pipe = r.pipeline()
for key in keys:
    pipe.set(key, 100)
pipe.incr("pipelines").get(keys[0])
assert pipe.execute() == [True] * 50 + [1, b"100"]

def transfer(source, target):
    def move(pipe):
        balances = int(pipe.get(source)), int(pipe.get(target))
        pipe.multi()
        pipe.set(source, balances[0] - 1).set(target, balances[1] + 1)
    for _ in range(20):
        r.transaction(move, source, target)

threads = [threading.Thread(target=transfer, args=(keys[i], keys[i + 1])) for i in range(4)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
assert [int(value) for value in r.mget(keys[:5])] == [80, 100, 100, 100, 120]
`;

/** redis-py, whose default pipeline is a `MULTI`. */
export const redisPy: Check = () => {
  const python = pythonWith("redis", "apt-get install python3-redis");
  return async ({ folder, redis, passed }) => {
    const run = async (script: string): Promise<void> => {
      const { code, err } = await runCommand(python, ["-", redis], { folder, input: connect + script });
      assert.equal(code, 0, err);
    };
    await run(pipelines);
    passed("a default pipeline over 51 keys, and 80 concurrent transfers with WATCH");
  };
};
