import http, { type IncomingMessage, type ServerResponse } from "node:http";
import https from "node:https";
import type { AddressInfo } from "node:net";
import { MemoryStore } from "#backup/testing";
import type { MockResponse } from "./fixture.ts";

export interface S3Request {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingMessage["headers"];
  readonly body: Buffer;
  /** Of the signature, which is not verified. */
  readonly accessKey: string | undefined;
}

export function s3Error(status: number, code: string): MockResponse {
  return { status, body: `<Error><Code>${code}</Code><Message>secret</Message></Error>` };
}

/** The bucket `bucket` on a loopback port, with the requests of S3 that an archive uses. */
export class S3Fixture {
  readonly store: MemoryStore = new MemoryStore();
  readonly requests: S3Request[] = [];
  /** May respond in place of the bucket, also as a source of credentials. */
  intercept: (request: S3Request) => MockResponse | undefined = () => undefined;
  url = "";
  connections = 0;
  readonly #server: http.Server;

  private constructor(tls: https.ServerOptions | undefined) {
    const handle = (request: IncomingMessage, response: ServerResponse): void =>
      void this.#handle(request, response).catch(() => response.destroy());
    this.#server = tls === undefined ? http.createServer(handle) : https.createServer(tls, handle);
    this.#server.on("connection", () => this.connections++);
  }

  static async open(tls?: https.ServerOptions): Promise<S3Fixture> {
    const fixture = new S3Fixture(tls);
    await new Promise<void>((resolve) => fixture.#server.listen(0, "127.0.0.1", resolve));
    const { port } = fixture.#server.address() as AddressInfo;
    fixture.url = `${tls === undefined ? "http" : "https"}://127.0.0.1:${port}`;
    return fixture;
  }

  close(): void {
    this.#server.closeAllConnections();
    this.#server.close();
  }

  async #handle(message: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method = "", url = "", headers } = message;
    const accessKey = /Credential=([^/]+)/.exec(headers.authorization ?? "")?.[1];
    const request = { method, url, headers, accessKey, body: Buffer.concat(await message.toArray()) };
    this.requests.push(request);
    const { status = 200, body } = this.intercept(request) ?? (await this.#respond(request));
    response.writeHead(status).end(body);
  }

  async #respond({ method, url, headers, body }: S3Request): Promise<MockResponse> {
    const { pathname, searchParams } = new URL(url, this.url);
    const name = pathname.slice(headers.host?.startsWith("bucket.") === true ? 1 : "/bucket/".length);
    if (method === "PUT")
      return (await this.store.create(name, body)) ? {} : s3Error(412, "PreconditionFailed");
    if (method === "DELETE") return this.store.remove(name).then(() => ({ status: 204 }));
    if (name !== "") {
      const found = await this.store.read(name);
      return found === undefined ? s3Error(404, "NoSuchKey") : { body: found };
    }
    const prefix = searchParams.get("prefix") ?? "";
    const names = await this.store.list(prefix.slice(0, -1));
    const items = names.map((one) => `<CommonPrefixes><Prefix>${prefix}${one}/</Prefix></CommonPrefixes>`);
    return { body: `<ListBucketResult><IsTruncated>false</IsTruncated>${items.join("")}</ListBucketResult>` };
  }
}
