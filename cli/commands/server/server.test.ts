import { describe, expect, it } from "vitest";
import { type FlagTexts, isLoopback, resolve, type Values } from "../../args/setting.ts";
import { commands } from "../catalog.ts";
import { nodeOptions, routerOptions } from "./server.ts";

const least = {
  name: "n1",
  cluster: "demo",
  nats: "nats://127.0.0.1:4222",
  data: "d",
  http: "127.0.0.1:7401",
};

function valuesOf(command: string, flags: Readonly<Record<string, string>>): Values {
  const settings = commands.find(({ name }) => name === command)?.settings ?? [];
  const texts: FlagTexts = new Map(Object.entries(flags).map(([flag, text]) => [flag, [text]]));
  return resolve(settings, { flags: texts, environment: {} }, []);
}

const node = (flags: Readonly<Record<string, string>>) =>
  nodeOptions(valuesOf("node", { ...least, ...flags }));

describe("a node's options", () => {
  it("need no more than a name, a cluster, NATS, a directory and an address", () => {
    expect(node({})).toMatchObject({
      name: "n1",
      cluster: "demo",
      natsUrls: ["nats://127.0.0.1:4222"],
      insecure: false,
    });
    expect(node({}).bootstrap).toBeUndefined();
  });

  it("--nats-prefer takes labels and the URLs of --nats", () => {
    const preferences = ["nats://127.0.0.1:4222", "zone=a"];
    expect(node({ "nats-prefer": preferences.join() }).natsPreferences).toEqual(preferences);
    expect(() => node({ "nats-prefer": "nats://127.0.0.1:4223" })).toThrow("not one of the URLs of --nats");
    expect(() => node({ "nats-prefer": "a.example" })).toThrow("expected URLs");
  });

  it("an advertised name is accepted in the Host header, and has no port", () => {
    expect(node({ advertise: "a.example", host: "b" }).hosts).toEqual(["b", "a.example"]);
    expect(() => node({ advertise: "a.example:7401" })).toThrow("without a port");
  });

  const range = { partition: "range", shards: 1, prefersRange: true };
  const day = { historyMs: 24 * 3_600_000, prefersHistory: true };

  it.each([
    { flags: {}, want: { ...range, ...day } },
    { flags: { "prefer-range": "true", "prefer-history": "true" }, want: { ...range, ...day } },
    { flags: { shards: "4" }, want: { partition: "hash", shards: 4, ...day } },
    { flags: { history: "off" }, want: range },
    {
      flags: { "prefer-range": "false", "prefer-history": "false" },
      want: { partition: "hash", shards: 16 },
    },
  ])("a bootstrap with $flags", ({ flags, want }) => {
    expect(node({ bootstrap: "true", ...flags }).bootstrap).toEqual({ replicas: 3, ...want });
  });

  it("--bootstrap-expect takes the first settings and any node id, and excludes --bootstrap", () => {
    const { founding } = node({ "bootstrap-expect": "3", shards: "4", "node-id": "7" });
    expect(founding).toEqual({ expect: 3, shards: 4, replicas: 3, partition: "hash", ...day });
    expect(() => node({ "bootstrap-expect": "3", bootstrap: "true" })).toThrow("pass only one");
    expect(() => node({ "bootstrap-expect": "0" })).toThrow("--bootstrap-expect");
  });

  it.each(["shards", "replicas", "partition", "prefer-range"])(
    "--%s without --bootstrap would be ignored, so it is refused",
    (flag) => {
      const value = { partition: "range", "prefer-range": "true" }[flag] ?? "3";
      expect(() => node({ [flag]: value })).toThrow(`--${flag} needs --bootstrap`);
    },
  );

  it.each(Object.keys(least))("--%s is required", (flag) => {
    const { [flag as keyof typeof least]: _, ...others } = least;
    expect(() => nodeOptions(valuesOf("node", others))).toThrow(`--${flag} is required`);
  });
});

describe("a non-loopback address", () => {
  const router = { cluster: "demo", nats: "nats://h", http: "0.0.0.0:7401" };

  it("is rejected without tokens", () => {
    expect(() => node({ http: "192.168.1.1:7401" })).toThrow(/--token-file or --insecure/);
    expect(() => routerOptions(valuesOf("router", router))).toThrow(/--token-file or --insecure/);
  });

  it.each([{ "token-file": "tokens" }, { insecure: "true" }])("is accepted with %j", (flags) => {
    expect(node({ http: "192.168.1.1:7401", ...flags }).http.host).toBe("192.168.1.1");
  });

  it("recognizes loopback addresses", () => {
    expect(["127.0.0.1", "127.9.9.9", "localhost", "::1", "::ffff:7f00:1"].every(isLoopback)).toBe(true);
    expect(
      ["0.0.0.0", "::", "::ffff:a00:1", "::ffff:7f:1", "127.0.0.1.evil.example", "10.0.0.1"].some(isLoopback),
    ).toBe(false);
  });
});

describe("NATS beyond loopback", () => {
  const nats = "nats://127.0.0.1:4222,tls://nats.invalid:4222";

  it.each([{ "token-file": "t" }, { "token-file": "t", "nats-tls-ca": "/ca" }, {}])(
    "is rejected without a login, with %j",
    (flags) => {
      const refusal = /^--nats tls:\/\/nats.invalid:4222: .*--nats-token-file.*--insecure/;
      expect(() => node({ nats, ...flags })).toThrow(refusal);
      expect(() => routerOptions(valuesOf("router", { ...least, nats, ...flags }))).toThrow(refusal);
    },
  );

  it.each([
    { "nats-token-file": "/t" },
    { "nats-tls-cert": "/c", "nats-tls-key": "/k" },
    { insecure: "true" },
  ])("is accepted with %j", (flags) => {
    expect(node({ nats, "token-file": "t", ...flags }).natsAccess.listenerProblem).toBeUndefined();
  });

  it("is rejected behind a loopback URL too, if it would bypass the tokens", () => {
    const { listenerProblem } = node({ nats: "nats://[::1],nats://localhost", "token-file": "t" }).natsAccess;
    expect(listenerProblem?.("0.0.0.0")).toMatch(/--addr 127.0.0.1.*--insecure/);
    expect(listenerProblem?.("127.0.0.1")).toBeUndefined();
  });
});

describe("a node's NATS login", () => {
  it.each([
    { flags: {}, want: {} },
    {
      flags: { "nats-user": "n1", "nats-password-file": "/p" },
      want: { login: { by: "password", user: "n1", file: "/p" } },
    },
    { flags: { "nats-token-file": "/t" }, want: { login: { by: "token", file: "/t" } } },
    { flags: { "nats-nkey-file": "/k" }, want: { login: { by: "nkey", file: "/k" } } },
    { flags: { "nats-credentials-file": "/c" }, want: { login: { by: "credentials", file: "/c" } } },
    {
      flags: { "nats-tls-ca": "/ca", "nats-tls-cert": "/cert", "nats-tls-key": "/key" },
      want: { tls: { caFile: "/ca", certificate: { certFile: "/cert", keyFile: "/key" } } },
    },
  ])("$flags", ({ flags, want }) => {
    expect(node(flags).natsAccess).toEqual(want);
  });

  it.each([
    { flags: { "nats-user": "n1" }, want: "--nats-user needs --nats-password-file" },
    { flags: { "nats-password-file": "/p" }, want: "--nats-password-file needs --nats-user" },
    { flags: { "nats-tls-key": "/k" }, want: "--nats-tls-key needs --nats-tls-cert" },
    {
      flags: { "nats-token-file": "/t", "nats-nkey-file": "/k" },
      want: "--nats-token-file and --nats-nkey-file are mutually exclusive",
    },
  ])("is rejected with $flags", ({ flags, want }) => {
    expect(() => node(flags)).toThrow(want);
  });

  it.each(["nats://n1:sesame@h:4222", "nats://n1:sesame,x@h:4222", "n1:sesame@h", "nats:n1:sesame"])(
    "is rejected in a URL, and not repeated in the error: %s",
    (url) => {
      expect(() => node({ nats: url })).toThrow(/^--nats: (?!.*sesame)/);
    },
  );
});
