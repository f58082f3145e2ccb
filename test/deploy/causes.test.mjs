import { expect, it } from "vitest";
import { Rejection } from "../../deploy/helm/kvorum/files/scripts/api.mjs";
import { hasTooFewReplicas, lacksFounders } from "../../deploy/helm/kvorum/files/scripts/causes.mjs";

const rejection = (/** @type {object} */ problem) => new Rejection("GET /", 409, JSON.stringify(problem));
const blocked = (/** @type {object} */ blocker) => rejection({ blockers: [blocker] });

it("the chart reads a cause from its field, whatever the text says", () => {
  expect(hasTooFewReplicas(blocked({ reason: "reworded", too_few_replicas: true }))).toBe(true);
  expect(hasTooFewReplicas(blocked({ reason: "too few replicas", too_few_replicas: false }))).toBe(false);
  expect(lacksFounders(rejection({ detail: "reworded", missing_founders: 1 }))).toBe(true);
  expect(lacksFounders(rejection({ detail: "ready to found the cluster" }))).toBe(false);
});

it("an error without a problem document has none of these causes", () => {
  for (const error of [new Error("too few replicas"), new Rejection("GET /", 502, "<html>")])
    expect([hasTooFewReplicas(error), lacksFounders(error)]).toEqual([false, false]);
});
