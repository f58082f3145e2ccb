/** The error reference, with one section per code. @module */
import { codes, errorTexts } from "../../router/http/api/error-texts.ts";
import { page } from "./markdown.ts";

export function errorsMarkdown(): string {
  return page("Errors", [
    "Every error is `application/problem+json` (RFC 9457) with one of these codes. The codes are stable, so identify an error by its `code`, never by its text. The header `Kvorum-Code` repeats the code. Every failed write also has an `outcome`: `not_applied` (the write was not applied and never will be) or `unknown`.",
    ...codes().flatMap(({ code, status, title, retryable }) => [
      `## ${code}`,
      `**${status}** · ${title} · ${retryable ? "retryable" : "not retryable"}`,
      errorTexts[code],
    ]),
  ]);
}
