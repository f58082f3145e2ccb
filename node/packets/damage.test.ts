import { expect, it } from "vitest";
import { seededRandom } from "#runtime";
import { damage } from "./damage.ts";

it("damages a notice, which has no window position, without throwing", () => {
  // The version, the flags of a notice, and MessagePack where other packets have the length of the cluster
  // id.
  const notice = Buffer.from("011898d920", "hex");
  const random = seededRandom(1);
  const damaged = Array.from({ length: 40 }, () => damage(notice, random));
  expect(damaged.filter((packet) => !notice.equals(packet)).length).toBeGreaterThan(10);
});
