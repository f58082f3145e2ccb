import { expect, it } from "vitest";
import { type CountedQueue, countQueues, payloadText } from "./queues.ts";

it("counts a small queue at every poll, and a million jobs once in 500 s", async () => {
  const counted: string[] = [];
  const count = (name: string) => {
    counted.push(name);
    return Promise.resolve({ waiting: name === "large" ? 1e6 : 100, delayed: 0, active: 0, failed: 0 });
  };
  const earlier = new Map<string, CountedQueue>();
  const failing = (name: string) => (name === "large" ? count(name) : Promise.reject(new Error("down")));
  await expect(countQueues(["large", "small"], earlier, failing, () => 0)).rejects.toThrow("down");
  let queues: CountedQueue[] = [];
  for (let nowMs = 0; nowMs <= 600_000; nowMs += 5_000)
    queues = await countQueues(["large", "small"], earlier, count, () => nowMs);
  expect(["large", "small"].map((name) => counted.filter((one) => one === name).length)).toEqual([2, 121]);
  expect(queues.map(({ atMs }) => atMs)).toEqual([500_000, 600_000]);
});

it("shows the start of a payload, with nothing hidden", () => {
  const textOf = (text: string): string => payloadText(new TextEncoder().encode(text));
  expect(textOf('"a\u202eb\\n"\r')).toBe('"a\\u{202e}b\\n"\\x0d');
  expect(textOf("😀".repeat(161))).toBe(`${"😀".repeat(160)}…`);
  expect([payloadText(Uint8Array.of(255, 0)), textOf("")]).toEqual(["(2 B)", "(0 B)"]);
});
