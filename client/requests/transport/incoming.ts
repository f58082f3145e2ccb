import { joined } from "../../base/chunks.ts";
import type { ChunkReader, HttpResponse } from "./http.ts";

/** A response whose head and body a connection pushes, and the client reads. */
export abstract class IncomingResponse implements HttpResponse, ChunkReader {
  status = 0;
  isRelayed = false;
  /** The headers, which are set before the response is returned. */
  declare headers: HttpResponse["headers"];
  readonly #resolve: (response: HttpResponse) => void;
  readonly #reject: (error: Error) => void;
  readonly #chunks: Uint8Array[] = [];
  /** What follows the chunks. Undefined while more may arrive. */
  #end: "complete" | Error | undefined;
  /** Resumes the pending `read`. */
  #wake: (() => void) | undefined;

  /** @param resolve - receives the response after its head */
  constructor(resolve: (response: HttpResponse) => void, reject: (error: Error) => void) {
    this.#resolve = resolve;
    this.#reject = reject;
  }

  /** Called for each chunk that the client takes, so that the connection can apply backpressure. */
  protected abstract onRead(bytes: number): void;

  /** Stops the sender of a response that has not ended. */
  protected abstract onCancel(): void;

  begin(status: number, headers: HttpResponse["headers"]): void {
    this.status = status;
    this.headers = headers;
    this.#resolve(this);
  }

  push(chunk: Uint8Array): void {
    this.#chunks.push(chunk);
    this.#wake?.();
  }

  complete(): void {
    this.#end ??= "complete";
    this.#wake?.();
  }

  /** The error has the form of those of `fetch`. The chunks that have arrived can still be read. */
  fail(cause: unknown): void {
    if (this.#end !== undefined) return;
    this.#end = new TypeError(this.status === 0 ? "fetch failed" : "terminated", { cause });
    this.#reject(this.#end);
    this.#wake?.();
  }

  get body(): this {
    return this;
  }

  getReader(): ChunkReader {
    return this;
  }

  async read(): Promise<{ readonly value?: Uint8Array | undefined }> {
    while (this.#chunks.length === 0 && this.#end === undefined) await this.#change();
    return { value: this.#take() };
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    const chunks: Uint8Array[] = [];
    for (;;) {
      const chunk = this.#take();
      if (chunk !== undefined) chunks.push(chunk);
      else if (this.#end === undefined) await this.#change();
      else return new Uint8Array(joined(chunks)).buffer;
    }
  }

  cancel(reason?: Error): Promise<void> {
    if (this.#end === undefined) {
      this.fail(reason ?? new Error("aborted"));
      this.onCancel();
    }
    return Promise.resolve();
  }

  /** @throws the response's error, after its last chunk */
  #take(): Uint8Array | undefined {
    const chunk = this.#chunks.shift();
    if (chunk !== undefined) this.onRead(chunk.length);
    else if (this.#end instanceof Error) throw this.#end;
    return chunk;
  }

  #change(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }
}
