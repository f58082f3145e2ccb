import { expect, it } from "vitest";
import type { OpResult } from "./command.ts";
import { replyOf } from "./errors.ts";
import { ok } from "./reply.ts";

const written: OpResult = { kind: "put", revision: 7 };

it.each(["not_applied", "unknown"] as const)(
  "R24: a command that has written one key has an unknown outcome, if that of another is %s",
  (outcome) => {
    const failed: OpResult = { kind: "failed", code: "unavailable", detail: "why", outcome, attempts: 1 };
    expect(replyOf({ ops: [], reply: () => ok }, [written, failed])).toMatchObject({
      message: "TRYAGAIN outcome unknown: done for 1 of 2 keys: why",
    });
  },
);
