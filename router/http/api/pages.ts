/** Health checks, metrics and documentation. routes.ts names their handlers. */
export const pageResources = {
  start: {
    path: "/",
    isOpen: true,
    GET: {
      id: "getStart",
      summary: "Open the dashboard or, if `Accept` does not prefer HTML, redirect to the documentation",
      responses: { 200: "Page", 307: "Text" },
    },
  },
  healthz: {
    path: "/healthz",
    isOpen: true,
    GET: {
      id: "getHealth",
      summary: "Check that the process is alive",
      query: ["timeout"],
      responses: { 200: "Status" },
    },
  },
  readyz: {
    path: "/readyz",
    isOpen: true,
    GET: {
      id: "getReadiness",
      summary: "Check that the node has joined the cluster and caught up",
      headers: ["Kvorum-Pad"],
      responses: { 200: "Status" },
    },
  },
  metrics: {
    path: "/metrics",
    GET: {
      id: "getMetrics",
      summary: "Get Prometheus metrics",
      query: ["timeout"],
      responses: { 200: "Text" },
    },
  },
  local: {
    path: "/v1/local",
    GET: {
      id: "getLocalView",
      summary: "Get this node's own view of the cluster, which needs no quorum",
      query: ["timeout"],
      responses: { 200: "LocalView" },
    },
  },
  openapi: {
    path: "/openapi.json",
    isOpen: true,
    GET: {
      id: "getOpenApi",
      summary: "Get this OpenAPI document",
      responses: { 200: "OpenApi" },
      codes: ["not_acceptable"],
    },
  },
  docs: {
    path: "/docs",
    isOpen: true,
    GET: {
      id: "getDocs",
      summary: "Browse the API documentation",
      responses: { 200: "Page" },
      codes: ["not_acceptable"],
    },
  },
  docsScript: {
    path: "/docs/rapidoc.js",
    isOpen: true,
    GET: {
      id: "getDocsScript",
      summary: "Get the script that renders /docs",
      responses: { 200: "Script" },
      codes: ["not_acceptable"],
    },
  },
  docsErrors: {
    path: "/docs/errors",
    isOpen: true,
    GET: {
      id: "getErrorTexts",
      summary: "Browse the error codes",
      responses: { 200: "Page" },
      codes: ["not_acceptable"],
    },
  },
} as const;
