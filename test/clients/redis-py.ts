import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../support/launcher/command.ts";
import { root } from "../support/launcher/root.ts";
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

/** Continues the example of the migration guide, which defines `KvorumLock`. */
const locks = `
assert r.mget("report", "reports") == [None, b"1"]

def error_of(release):
    try:
        release()
    except redis.RedisError as error:
        return error

late = r.lock("report", timeout=30, lock_class=KvorumLock)
assert late.acquire(blocking=False)
r.set("report", "the next holder")
assert isinstance(error_of(late.release), LockNotOwnedError)
assert r.get("report") == b"the next holder"

scripted = r.lock("scripted", timeout=30)
assert scripted.acquire(blocking=False)
assert "DELIFEQ" in str(error_of(scripted.release))
`;

/** redis-py, whose default pipeline is a `MULTI`, and whose lock needs Lua. */
export const redisPy: Check = () => {
  const python = pythonWith("redis", "apt-get install python3-redis");
  return async ({ folder, redis, passed }) => {
    const run = async (script: string): Promise<void> => {
      const { code, err } = await runCommand(python, ["-", redis], { folder, input: connect + script });
      assert.equal(code, 0, err);
    };
    await run(pipelines);
    passed("a default pipeline over 51 keys, and 80 concurrent transfers with WATCH");
    const guide = readFileSync(join(root, "docs/guides/migrating.md"), "utf8");
    await run(/^```python\n(.*?)^```$/ms.exec(guide)?.[1] + locks);
    passed(
      "the lock of the migration guide is released only by its holder, and a script's error names DELIFEQ",
    );
  };
};
