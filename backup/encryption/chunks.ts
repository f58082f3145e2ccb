export type Chunks = AsyncIterable<Uint8Array>;

/**
 * Passes the first `bytes` or more of `input` to `read`, together with the whole input, and yields its
 * output. The start is shorter only if the input is. The input is closed at the end.
 */
export async function* withStart(
  input: Chunks,
  bytes: number,
  read: (start: Buffer, whole: Chunks) => Chunks | Promise<Chunks>,
): Chunks {
  const iterator = input[Symbol.asyncIterator]();
  let start = Buffer.alloc(0);
  async function* whole(): Chunks {
    yield start;
    for (let next = await iterator.next(); next.done !== true; next = await iterator.next()) yield next.value;
  }
  try {
    while (start.length < bytes) {
      const next = await iterator.next();
      if (next.done === true) break;
      start = Buffer.concat([start, next.value]);
    }
    yield* await read(start, whole());
  } finally {
    await iterator.return?.();
  }
}
