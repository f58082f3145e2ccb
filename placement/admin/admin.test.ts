import { expect, it, vi } from "vitest";
import { modelOf } from "../testing/model-fixture.ts";
import { handleAdmin } from "./admin.ts";
import type { AdminContext } from "./request/context.ts";

it("lists nodes by id, whatever the order in which they joined", () => {
  const model = modelOf(3, []);
  const nodes = new Map([...model.nodes].reverse());
  const context: Partial<AdminContext> = { model: { ...model, nodes } };
  const respond = vi.fn();
  handleAdmin(context as AdminContext, "nodes.list", {}, respond);
  expect(respond.mock.lastCall?.[0].body).toMatchObject({ items: [{ id: 1 }, { id: 2 }, { id: 3 }] });
});
