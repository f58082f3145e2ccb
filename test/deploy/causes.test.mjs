import { expect, it } from "vitest";
import { Rejection } from "../../deploy/helm/kvorum/files/scripts/api.mjs";

const rejection = (/** @type {object} */ problem) => new Rejection("GET /", 409, JSON.stringify(problem));
const blocked = (/** @type {object} */ blocker) => rejection({ blockers: [blocker] });

it("the chart reads a cause from its field, whatever the text says", () => {
  expect(blocked({ reason: "reworded", too_few_replicas: true }).hasTooFewReplicas).toBe(true);
  expect(blocked({ reason: "too few replicas", too_few_replicas: false }).hasTooFewReplicas).toBe(false);
  expect(rejection({ detail: "reworded", missing_founders: 1 }).lacksFounders).toBe(true);
  expect(rejection({ detail: "ready to found the cluster" }).lacksFounders).toBe(false);
});

it("an error without a problem document has none of these causes", () => {
  const error = new Rejection("GET /", 502, "<html>");
  expect(error).toMatchObject({
    hasTooFewReplicas: false,
    lacksFounders: false,
    message: "GET /: 502 <html>",
  });
});
