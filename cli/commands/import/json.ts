import { Tokenizer, TokenizerError, TokenParser, TokenParserError, TokenType } from "@streamparser/json";
import type { Timers } from "#backup";
import { TextError } from "#runtime";
import { asDocument } from "../../api/documents.ts";
import { type Notes, type NumberedRow, Position, type Source, type TextInput } from "./source.ts";
import { RecordDecoder, type RecordOptions } from "./store-records.ts";

/** Limit of nesting. The parser needs memory for each level, and an export has three. */
const depthMax = 32;

/** Keeps strings exact, and integers of 64 bits, such as the flags that mark a key of `consul lock`. */
class ExactTokenizer extends Tokenizer {
  /** The latest number, as it is written. */
  numberText = "";

  constructor() {
    super();
    // Its own decoder drops U+FEFF from strings, which would merge keys, and no option prevents that.
    this["bufferedString"].decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  }

  protected override parseNumber(text: string): number {
    this.numberText = text;
    // The parser only passes the result on, so it may have any type.
    return /^\d{16,20}$/.test(text) ? (BigInt(text) as unknown as number) : Number(text);
  }
}

/**
 * Reads a sequence of JSON documents, each of which is an array of records, a response of etcd, or one
 * record. Memory holds only the records of one chunk, however the file is divided into lines.
 */
export function jsonSource(input: TextInput, options: RecordOptions, clock: Timers, notes: Notes): Source {
  return { name: input.name, unit: "record", rows: rowsOf(input, options, clock, notes) };
}

async function* rowsOf(
  { name, chunks }: TextInput,
  options: RecordOptions,
  clock: Timers,
  notes: Notes,
): AsyncIterable<NumberedRow> {
  const position = new Position(name, "record");
  const decoder = new RecordDecoder(position, options, clock, notes);
  const ready: NumberedRow[] = [];
  /** The current record without its white space. Parsing alone would round its numbers. */
  let text = "";
  const parser = recordParser(name, (record, isListed) => {
    ready.push(...decoder.decode(asDocument(record), text, isListed));
    position.advance();
  });
  const tokenizer = new ExactTokenizer();
  let depth = 0;
  let recordDepth = 0;
  tokenizer.onToken = (info) => {
    const { token, value } = info;
    if (depth === 0) recordDepth = token === TokenType.LEFT_BRACKET ? 1 : 0;
    if (depth === recordDepth) text = "";
    if (decoder.needsText) {
      if (token === TokenType.NUMBER) text += tokenizer.numberText;
      else text += token === TokenType.STRING ? JSON.stringify(value) : String(value);
    }
    if (token === TokenType.LEFT_BRACE || token === TokenType.LEFT_BRACKET) depth += 1;
    if (token === TokenType.RIGHT_BRACE || token === TokenType.RIGHT_BRACKET) depth -= 1;
    if (depth > depthMax) throw position.error(`nested deeper than the limit of ${depthMax} levels`);
    parser.write(info);
  };
  try {
    for await (const chunk of position.limit(chunks)) {
      tokenizer.write(chunk);
      yield* ready.splice(0);
    }
    if (depth > 0) throw position.error("the JSON ends here, so the export is incomplete");
    tokenizer.end();
  } catch (error) {
    // The parser's own message quotes the text, which may be a secret.
    const isSyntax = error instanceof TokenizerError || error instanceof TokenParserError;
    throw isSyntax
      ? position.error("not JSON: check its quotes, commas and brackets, or export it again")
      : error;
  }
  decoder.end();
}

/** A parser that hands each record over, and removes it from its document. */
function recordParser(name: string, onRecord: (record: unknown, isListed: boolean) => void): TokenParser {
  const parser = new TokenParser({ separator: "" });
  parser.onValue = ({ value, parent, stack }) => {
    const isListed = stack.length === 1 || (stack.length === 2 && stack[1]?.key === "kvs");
    if (isListed && Array.isArray(parent)) return onRecord(parent.pop(), true);
    if (stack.length > 0 || Array.isArray(value)) return;
    const { header, kvs, more, key } = asDocument(value);
    const isResponse = kvs === undefined ? header !== undefined && key === undefined : Array.isArray(kvs);
    if (!isResponse) return onRecord(value, false);
    if (more === true)
      throw new TextError(
        name,
        undefined,
        `etcd has more keys than this export ("more": true): run etcdctl get without --limit, or confirm a part with jq 'del(.more)'`,
      );
  };
  return parser;
}
