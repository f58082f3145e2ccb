import { expect, it } from "vitest";
import { parseTokenLines } from "./token-file.ts";

it.each([
  ["t ada:admin", { name: "ada", level: "admin" }],
  [
    "t Ada.L+ci@a.example:write@users a/ # x",
    { name: "Ada.L+ci@a.example", level: "write", keyspace: "users", prefix: "a/" },
  ],
  ["t read a:b", { level: "read", keyspace: "default", prefix: "a:b" }],
  ["a:b read # ada:admin", { token: "a:b", level: "read" }],
])("parses %s", (line, expected) => {
  expect(parseTokenLines(line)).toEqual([{ token: "t", ...expected }]);
});

it.each([
  ["secret :admin", "a name has 1 to 64"],
  [`secret ${"n".repeat(65)}:admin`, "a name has 1 to 64"],
  ["secret zoë:admin", "a name has 1 to 64"],
  ["secret #ci:admin", "a name has 1 to 64"],
  ["secret -x:admin", "a name has 1 to 64"],
  ["secret ada: admin", "NAME:LEVEL"],
  ["secret admin:ada", "NAME:LEVEL"],
  ["secret a:b:admin", "NAME:LEVEL"],
  ["secret backup@users", "backup takes no keyspace"],
  ["secret secret:admin", "must not be the token"],
])("rejects %s without printing the token", (line, message) => {
  expect(parseTokenLines(line)).toContain(message);
  expect(parseTokenLines(line)).not.toContain("secret");
});
