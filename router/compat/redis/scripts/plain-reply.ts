import { type Reply, ReplyError, TypedReply } from "../reply.ts";
import { bytesOfText, type PlainReply } from "./batch.ts";

/** Converts a reply from the thread of scripts. */
export function replyOfPlain(reply: PlainReply): Reply {
  if (typeof reply === "string") return bytesOfText(reply);
  if (reply === null || typeof reply !== "object") return reply;
  // A line break would end the status, and start a forged reply.
  if ("status" in reply) return reply.status.replace(/[\r\n]/g, " ");
  if ("error" in reply) return new ReplyError(reply.error);
  if (!("typed" in reply)) return reply.map(replyOfPlain);
  const { typed, content, format } = reply;
  return new TypedReply(
    typed,
    typeof content === "string" ? bytesOfText(content) : content.map(replyOfPlain),
    format,
  );
}
