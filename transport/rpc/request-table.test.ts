import { expect, it } from "vitest";
import { Request } from "./request.ts";
import { RequestTable } from "./request-table.ts";

class TestRequest extends Request {
  write(): void {}
  onResponse(): void {}
  onFailure(): void {}
}

function addTo(table: RequestTable, count: number): Request[] {
  return Array.from({ length: count }, () => {
    const request = new TestRequest();
    table.add(request);
    return request;
  });
}

it("finds each request by its id, however many there are", () => {
  const table = new RequestTable();
  const requests = addTo(table, 5_000);
  expect(table.size).toBe(5_000);
  expect(requests.every((request) => table.get(request.id) === request)).toBe(true);
  expect(table.filter(() => true)).toEqual(requests);
});

it("does not reuse ids while one request stays in flight, so a late response matches no request", () => {
  const table = new RequestTable();
  const [waiting] = addTo(table, 1);
  const seen = new Set<number>([waiting?.id ?? 0]);
  for (let i = 0; i < 10_000; i++) {
    const [request] = addTo(table, 1) as [Request];
    const { id } = request;
    seen.add(id);
    expect(table.remove(request)).toBe(true);
    expect(table.remove(request)).toBe(false);
    expect(table.get(id)).toBeUndefined();
  }
  expect(seen.size).toBe(10_001);
  expect([table.size, table.get(waiting?.id ?? 0)]).toEqual([1, waiting]);
});
