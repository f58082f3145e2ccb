const space = /[\s\0]/;
const escapes: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", b: "\b", a: "\x07" };

/**
 * Splits an inline command into words. Supports `"…"` with escapes (`\n`, `\x00`) and `'…'`.
 * @returns undefined if a quote is not closed, or a closing quote is not followed by a space
 */
export function splitLine(line: Buffer): Buffer[] | undefined {
  const text = line.toString("latin1");
  const words: Buffer[] = [];
  let at = 0;
  for (;;) {
    while (at < text.length && space.test(text.charAt(at))) at += 1;
    if (at === text.length) return words;
    let word = "";
    while (at < text.length && !space.test(text.charAt(at))) {
      const quote = text.charAt(at);
      if (quote !== '"' && quote !== "'") {
        word += quote;
        at += 1;
        continue;
      }
      const quoted = readQuoted(text, at + 1, quote);
      if (quoted === undefined) return undefined;
      word += quoted.word;
      at = quoted.end;
      if (at < text.length && !space.test(text.charAt(at))) return undefined;
    }
    words.push(Buffer.from(word, "latin1"));
  }
}

function readQuoted(text: string, start: number, quote: string): { word: string; end: number } | undefined {
  let word = "";
  for (let at = start; at < text.length; at++) {
    const character = text.charAt(at);
    if (character === quote) return { word, end: at + 1 };
    if (character !== "\\") {
      word += character;
      continue;
    }
    const next = text.charAt(at + 1);
    const hex = quote === '"' ? /^x([\da-f]{2})/i.exec(text.slice(at + 1, at + 4))?.[1] : undefined;
    if (hex !== undefined) word += String.fromCharCode(Number.parseInt(hex, 16));
    else if (quote === '"') word += escapes[next] ?? next;
    else word += next === "'" ? next : `\\${next}`;
    at += hex === undefined ? 1 : 3;
  }
  return undefined;
}
