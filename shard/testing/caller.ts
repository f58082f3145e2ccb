import {
  appendReadRequest,
  appendWriteRequest,
  ByteWriter,
  type ChangesRequest,
  type ChangesResult,
  changesMethod,
  changesRequestCodec,
  decodeChangesResult,
  encodeScanRequest,
  type GroupId,
  type KvCommand,
  kvMethods,
  type ReadRequest,
  type ReadResponse,
  readReadResponse,
  readScanResponse,
  readWriteResponse,
  type ScanRequest,
  type ScanResponse,
  type WriteResponse,
} from "#proto";
import type { RequestHandler, Responder, Rpc } from "#transport";

/** Calls a service's handlers as a router would. `done` runs once per response, synchronously or later. */
export class ServiceCaller implements Pick<Rpc, "receive"> {
  readonly #handlers = new Map<number, RequestHandler>();

  receive(method: number, handler: RequestHandler): void {
    this.#handlers.set(method, handler);
  }

  /** @returns a function that delivers the same request again, as the network might */
  write(shard: GroupId, command: KvCommand | Uint8Array, done: (answer: WriteResponse) => void): () => void {
    const request = new ByteWriter();
    if (command instanceof Uint8Array) {
      request.u64(shard);
      request.bytes(command);
    } else appendWriteRequest(request, shard, command);
    return this.call(kvMethods.write, request.take(), (answer) =>
      done(readWriteResponse(answer, 0, answer.length)),
    );
  }

  read(of: ReadRequest, done: (answer: ReadResponse) => void): void {
    const request = new ByteWriter();
    appendReadRequest(request, of);
    this.call(kvMethods.read, request.take(), (answer) => done(readReadResponse(answer, 0, answer.length)));
  }

  scan(of: ScanRequest, done: (answer: ScanResponse) => void): void {
    this.call(kvMethods.scan, encodeScanRequest(of), (answer) =>
      done(readScanResponse(answer, 0, answer.length)),
    );
  }

  changes(of: ChangesRequest, done: (answer: ChangesResult) => void): void {
    this.call(changesMethod, changesRequestCodec.encode(of), (answer) => done(decodeChangesResult(answer)));
  }

  /** @returns a function that delivers the request again */
  call(method: number, body: Uint8Array, done: (answer: Uint8Array) => void): () => void {
    const answer: Responder["respond"] = (_number, value, append) => {
      const bytes = new ByteWriter();
      append(bytes, value);
      done(new Uint8Array(bytes.take()));
    };
    const responder: Responder = { address: "9", boot: "b", respond: answer };
    const deliver = (): void =>
      this.#handlers.get(method)?.(responder, 1, new Uint8Array(body), 0, body.length);
    deliver();
    return deliver;
  }
}
