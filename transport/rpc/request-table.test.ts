import { expect, it } from "vitest";
import { Request } from "./request.ts";
import { RequestTable } from "./request-table.ts";

class Asked extends Request {
  write(): void {}
  answered(): void {}
  failed(): void {}
}

function addTo(table: RequestTable, count: number): Request[] {
  return Array.from({ length: count }, () => {
    const request = new Asked();
    table.add(request);
    return request;
  });
}

it("finds each request by its number, however many there are", () => {
  const table = new RequestTable();
  const requests = addTo(table, 5_000);
  expect(table.size).toBe(5_000);
  expect(requests.every((request) => table.get(request.number) === request)).toBe(true);
  expect(table.filter(() => true)).toEqual(requests);
});

it("gives no number a second time while one request waits for ever: late answers are nobody's", () => {
  const table = new RequestTable();
  const [waiting] = addTo(table, 1);
  const seen = new Set<number>([waiting?.number ?? 0]);
  for (let i = 0; i < 10_000; i++) {
    const [request] = addTo(table, 1) as [Request];
    const { number } = request;
    seen.add(number);
    expect(table.remove(request)).toBe(true);
    expect(table.remove(request)).toBe(false);
    expect(table.get(number)).toBeUndefined();
  }
  expect(seen.size).toBe(10_001);
  expect([table.size, table.get(waiting?.number ?? 0)]).toEqual([1, waiting]);
});
