/** The loss of all nodes under running clients, and `kvorum rebuild` at the same address. */
// @module-tag slow
import { afterAll, it } from "vitest";
import { Scope } from "../support/launcher/scope.ts";
import { rebuildDrill } from "./rebuild-drill.ts";

const scope = new Scope();
afterAll(() => scope.end());

it("R95: a lost cluster is rebuilt at its address under running clients", { timeout: 240_000 }, () =>
  rebuildDrill(scope.folder()),
);
