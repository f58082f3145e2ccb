/**
 * A minimal TypeScript scanner for checks on the sources. It finds a file's imports, and its code without
 * comments and literals. Biome's cycle check does not follow `#module` imports, and a linter that matches no
 * file passes silently. With this scanner a test can assert how many files it has read.
 * @module
 */

/** Names of all modules a source imports, re-exports from, or loads with `import()`. */
export function importsOf(source: string): string[] {
  const code = scan(source, "keep names");
  const patterns = [
    /(?:^|[;}\n])\s*(?:import|export)\b[^;"'`()]*?\bfrom\s*["']([^"']+)["']/g,
    /(?:^|[;}\n])\s*import\s*["']([^"']+)["']/g,
    /\bimport\s*\(\s*["'`]([^"'`]+)["'`]/g,
  ];
  return patterns.flatMap((pattern) => [...code.matchAll(pattern)].map((match) => match[1] ?? ""));
}

/** Blanks comments, strings and regular expressions. The expressions inside templates remain. */
export function withoutLiterals(source: string): string {
  return scan(source, "drop texts");
}

function scan(source: string, mode: "keep names" | "drop texts"): string {
  let out = "";
  let at = 0;
  /** Depth of braces inside each open template's expression, outermost first. */
  const templates: number[] = [];
  const text = (end: number): void => {
    out += mode === "keep names" && namesModule(out) ? source.slice(at, end) : '""';
    at = end;
  };
  while (at < source.length) {
    const char = source[at] ?? "";
    const pair = source.slice(at, at + 2);
    if (pair === "//") at = indexOrEnd(source, "\n", at);
    else if (pair === "/*") at = indexOrEnd(source, "*/", at) + 2;
    else if (char === '"' || char === "'") text(endOfQuoted(source, at, char));
    else if (char === "`") {
      text(endOfTemplatePart(source, at + 1));
      if (source.slice(at - 2, at) === "${") templates.push(0);
    } else if (char === "/" && startsRegExp(out)) text(endOfRegExp(source, at));
    else if (char === "}" && templates.at(-1) === 0) {
      templates.pop();
      text(endOfTemplatePart(source, at + 1));
      if (source.slice(at - 2, at) === "${") templates.push(0);
    } else {
      const depth = templates.at(-1);
      if (depth !== undefined && char === "{") templates[templates.length - 1] = depth + 1;
      if (depth !== undefined && char === "}") templates[templates.length - 1] = depth - 1;
      out += char;
      at += 1;
    }
  }
  return out;
}

/** Whether the next string is a module specifier. Other strings may contain whole programs, with imports. */
function namesModule(before: string): boolean {
  return /\b(?:from|import|import\s*\()\s*$/.test(before.slice(-40));
}

function indexOrEnd(source: string, what: string, from: number): number {
  const found = source.indexOf(what, from);
  return found < 0 ? source.length : found;
}

function endOfQuoted(source: string, start: number, quote: string): number {
  let at = start + 1;
  while (at < source.length && source[at] !== quote && source[at] !== "\n") at += source[at] === "\\" ? 2 : 1;
  return at + 1;
}

/** The position after the closing backtick, or after the next `${` if that comes first. */
function endOfTemplatePart(source: string, start: number): number {
  let at = start;
  while (at < source.length && source[at] !== "`") {
    if (source.startsWith("${", at)) return at + 2;
    at += source[at] === "\\" ? 2 : 1;
  }
  return at + 1;
}

/** A slash is a division after a value, and starts a regular expression elsewhere. */
function startsRegExp(before: string): boolean {
  const trimmed = before.trimEnd();
  return /(?:^|[(,=:[!&|?{};+\-*%<>~^])$/.test(trimmed) || /\b(?:return|typeof|case|in|of)$/.test(trimmed);
}

function endOfRegExp(source: string, start: number): number {
  let at = start + 1;
  let inClass = false;
  while (at < source.length && source[at] !== "\n" && (inClass || source[at] !== "/")) {
    if (source[at] === "[") inClass = true;
    if (source[at] === "]") inClass = false;
    at += source[at] === "\\" ? 2 : 1;
  }
  return at + 1;
}
