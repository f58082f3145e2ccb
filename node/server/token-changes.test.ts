import { expect, it } from "vitest";
import { parseTokenFile, type TokenRule } from "#router/http";
import { auditTokenReload } from "./token-changes.ts";

it.each([
  ["s1 a:admin\ns2 read\ns3 read", "s2 read\ns3 read\ns1 a:admin # reordered", []],
  ["s1 a:admin\ns2 b:read", "s1 a:read\ns3 b:read\ns4 c:read", ["added=b,c removed=b changed=a"]],
  ["s1 a:admin\ns2 read", "s1 b:admin", ['removed="(file token 2)" changed=b']],
])("R84: a reload is recorded by the names of the tokens that it changes (%#)", (before, now, expected) => {
  const targets: string[] = [];
  const rules = (text: string) => parseTokenFile(text) as TokenRule[];
  auditTokenReload({ record: ({ target }) => targets.push(target) }, rules(before), rules(now));
  expect(targets).toEqual(expected);
});
