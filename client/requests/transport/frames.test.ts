import * as fc from "fast-check";
import { expect, it } from "vitest";
import { encodeFrames, FrameReader } from "./frames.ts";

const text = fc.oneof(fc.string(), fc.string({ unit: "grapheme" }));
const frame = fc.record({ head: text.map((head) => `h${head}`), body: fc.oneof(text, fc.uint8Array()) });

it("frames round-trip, however the stream is cut into chunks", async () => {
  await fc.assert(
    fc.property(
      fc.array(frame),
      fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1 }),
      (frames, sizes) => {
        const bytes = encodeFrames(frames);
        const reader = new FrameReader();
        const read: unknown[] = [];
        for (let at = 0, i = 0; at < bytes.length; i++) {
          const end = at + sizes[i % sizes.length]!;
          reader.push(bytes.subarray(at, end), (head, body) => read.push([head, Buffer.from(body)]));
          at = end;
        }
        expect(read).toEqual(frames.map(({ head, body }) => [head, Buffer.from(body)]));
        expect(reader.partialBytes).toBe(0);
      },
    ),
    { seed: 1 },
  );
});

it("an announced length of 4 GiB leaves the frame incomplete", () => {
  const reader = new FrameReader();
  reader.push(new Uint8Array(20).fill(0xff), () => expect.unreachable());
  expect(reader.partialBytes).toBeGreaterThan(0);
});
