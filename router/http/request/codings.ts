import type { IncomingHttpHeaders } from "node:http";
import { Problem } from "../api/problem.ts";

/**
 * Rejects every transfer coding but `chunked` (RFC 9112, 6.1). node:http removes only the chunking, so the
 * body would otherwise be stored in its coded form.
 * @throws Problem not_implemented
 */
export function checkTransferEncoding(headers: IncomingHttpHeaders): void {
  if (codingsIn(headers["transfer-encoding"]).every((coding) => coding === "chunked")) return;
  throw new Problem("not_implemented", "Transfer-Encoding: only chunked is supported", { close: true });
}

/**
 * Rejects a compressed body. No handler decodes one, and the coding is not stored with a value.
 * @throws Problem unsupported_media_type
 */
export function checkContentEncoding(headers: IncomingHttpHeaders): void {
  if (codingsIn(headers["content-encoding"]).length === 0) return;
  throw new Problem("unsupported_media_type", "Content-Encoding is not supported", {
    head: "Accept-Encoding: identity\r\n",
  });
}

const none: readonly string[] = [];

/** The codings of a header in lower case, without `identity`, which changes nothing. */
function codingsIn(header: string | undefined): readonly string[] {
  if (header === undefined) return none;
  const codings = header.split(",").map((coding) => coding.trim().toLowerCase());
  return codings.filter((coding) => coding !== "" && coding !== "identity");
}
