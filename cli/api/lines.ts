const lineFeed = 10;

/** Splits a byte stream into non-empty lines, and yields together the lines that one chunk completes. */
export async function* linesOf(chunks: AsyncIterable<Uint8Array>): AsyncIterable<readonly string[]> {
  let rest: readonly Uint8Array[] = [];
  for await (const chunk of chunks) {
    const end = chunk.lastIndexOf(lineFeed) + 1;
    if (end === 0) rest = [...rest, chunk];
    else {
      const lines = linesIn([...rest, chunk.subarray(0, end)]);
      rest = [chunk.subarray(end)];
      if (lines.length > 0) yield lines;
    }
  }
  const last = linesIn(rest);
  if (last.length > 0) yield last;
}

function linesIn(pieces: readonly Uint8Array[]): readonly string[] {
  return Buffer.concat(pieces)
    .toString()
    .split("\n")
    .filter((line) => line.trim() !== "");
}
