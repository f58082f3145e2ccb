/**
 * A file cannot be used. The message names the file, the line and the cause, and never quotes a possible
 * secret.
 */
export class TextError extends Error {
  constructor(file: string, line: number | undefined, cause: string) {
    super(`${file}${line === undefined ? "" : `, line ${line}`}: ${cause}`);
  }
}
