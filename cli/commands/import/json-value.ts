import type { Document } from "../../api/documents.ts";

/**
 * Turns a `value` that is neither text nor bytes into its JSON text. The text is cut from the line, because
 * serializing the parsed value would round large integers and reorder numeric names.
 * @param line - the valid JSON that `item` was parsed from
 * @returns undefined unless the value is an object, an array, a number or a boolean
 */
export function withJsonValue(item: Document, line: string): Document | undefined {
  const { value, content_type: type } = item;
  if (value === undefined || value === null || typeof value === "string") return undefined;
  if (typeof value === "object" && "base64" in value && Object.keys(value).length === 1) return undefined;
  return { ...item, value: memberText(line, "value"), content_type: type ?? "application/json" };
}

/** The text of a member of a valid JSON object. As for `JSON.parse`, the last one of that name counts. */
function memberText(object: string, name: string): string {
  let text = "";
  let depth = 0;
  let nameStart = 0;
  let valueStart: number | undefined;
  for (let at = 0; at < object.length; at++) {
    const character = object[at];
    if (character === '"') at = closingQuote(object, at);
    else if (character === "{" || character === "[") {
      depth += 1;
      if (depth === 1) nameStart = at + 1;
    } else if (depth > 1) {
      if (character === "}" || character === "]") depth -= 1;
    } else if (character === ":") {
      valueStart = JSON.parse(object.slice(nameStart, at)) === name ? at + 1 : undefined;
    } else if (character === "," || character === "}") {
      if (valueStart !== undefined) text = object.slice(valueStart, at).trim();
      nameStart = at + 1;
    }
  }
  return text;
}

function closingQuote(json: string, opening: number): number {
  let at = opening + 1;
  while (json[at] !== '"') at += json[at] === "\\" ? 2 : 1;
  return at;
}
