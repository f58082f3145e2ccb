import type { Input } from "#backup";
import { file } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";

/** Twice the largest value and request body that a cluster can be configured to accept. */
const inputBytesMax = 16 * 2 ** 20;

/** @param path - undefined for standard input */
export function openInput({ io }: Pick<Context, "io">, path: string | undefined): Input {
  const name = path ?? "standard input";
  async function* chunks(): AsyncIterable<Uint8Array> {
    try {
      yield* io.input(path);
    } catch (error) {
      throw new UsageError(`${name} cannot be read: ${error instanceof Error ? error.message : error}`);
    }
  }
  return { name, chunks: chunks() };
}

/** @throws CommandError if the input is larger than any request can be */
export async function readAll({ name, chunks }: Input): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    bytes += chunk.length;
    if (bytes > inputBytesMax)
      throw new CommandError(
        exitCodes.failed,
        `${name}: larger than the limit of ${inputBytesMax / 2 ** 20} MiB`,
      );
    pieces.push(chunk);
  }
  return Buffer.concat(pieces);
}

/** The value from the argument, `--file` or standard input. A value is bytes, so it is never decoded. */
export async function readValue(context: Context, argument?: string): Promise<Uint8Array> {
  const path = context.values.get(file);
  if (argument === undefined) {
    const value = await readAll(openInput(context, path));
    // An unset variable in place of the argument looks like this, and so does a pipeline that has failed.
    if (value.length === 0 && path === undefined)
      throw new UsageError('standard input is empty; to store an empty value, give "" as the argument');
    return value;
  }
  if (path !== undefined) throw new UsageError("give the value as an argument or with --file, not both");
  return new TextEncoder().encode(argument);
}
