import { expect, it } from "vitest";
import { type CutCommand, type CutTtl, decodeCutCommand, encodeCutCommand } from "./cut.ts";

const name = "0".repeat(32);
const head = "965aa772656c656173650791";
const nameAndTtl = `d920${"30".repeat(32)}09`;

it.each<[string, CutTtl, string]>([
  ["without a label, as at cluster version 5", { name, ttlMs: 9 }, `${head}92${nameAndTtl}4001`],
  [
    "with a label",
    { name, ttlMs: 9, label: { cluster: "c", id: "i", backupOf: "t" } },
    `${head}95${nameAndTtl}a163a169a1744001`,
  ],
  [
    "with an owner",
    { name, ttlMs: 9, label: { cluster: "c", id: "i", owner: "o" } },
    `${head}96${nameAndTtl}a163a169c0a16f4001`,
  ],
])("R11: the bytes of a release %s", (_, cut, hex) => {
  const command: CutCommand = { kind: "release", heldMicros: 7, cuts: [cut], openMax: 64, keepBytes: 1 };
  expect(Buffer.from(encodeCutCommand(command)).toString("hex")).toBe(hex);
  expect(decodeCutCommand(Buffer.from(hex, "hex"))).toEqual(command);
});
