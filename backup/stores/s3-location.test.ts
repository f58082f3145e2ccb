import { expect, it } from "vitest";
import { s3LocationOf } from "./s3-location.ts";

it.each([
  ["eu-west-1", "s3.eu-west-1.amazonaws.com"],
  ["us-gov-west-1", "s3.us-gov-west-1.amazonaws.com"],
  ["cn-northwest-1", "s3.cn-northwest-1.amazonaws.com.cn"],
  ["eusc-de-east-1", "s3.eusc-de-east-1.amazonaws.eu"],
  ["us-isob-east-1", "s3.us-isob-east-1.sc2s.sgov.gov"],
])("the endpoint of the region %s is in its partition of AWS", (region, host) => {
  expect(s3LocationOf("s3://bucket", { AWS_REGION: region }, {}).endpoint.host).toBe(host);
});
