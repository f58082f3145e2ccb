/** What operators and readers of the documentation ask for. */
export const pageResources = {
  start: {
    path: "/",
    isOpen: true,
    GET: { id: "getStart", summary: "Redirect to the documentation", answers: { 307: "Text" } },
  },
  healthz: {
    path: "/healthz",
    isOpen: true,
    GET: { id: "getHealth", summary: "Check that the process is alive", answers: { 200: "Status" } },
  },
  readyz: {
    path: "/readyz",
    isOpen: true,
    GET: {
      id: "getReadiness",
      summary: "Check that the node has joined, has routes, and has leaders for its groups",
      answers: { 200: "Status" },
    },
  },
  metrics: {
    path: "/metrics",
    GET: { id: "getMetrics", summary: "Get Prometheus metrics", answers: { 200: "Text" } },
  },
  local: {
    path: "/v1/local",
    GET: {
      id: "getLocalView",
      summary: "Get this node's own view of the cluster, which needs no quorum",
      query: ["timeout"],
      answers: { 200: "LocalView" },
    },
  },
  openapi: {
    path: "/openapi.json",
    isOpen: true,
    GET: {
      id: "getOpenApi",
      summary: "Get this OpenAPI document",
      answers: { 200: "OpenApi" },
      codes: ["not_acceptable"],
    },
  },
  docs: {
    path: "/docs",
    isOpen: true,
    GET: {
      id: "getDocs",
      summary: "Browse the API documentation",
      answers: { 200: "Page" },
      codes: ["not_acceptable"],
    },
  },
  docsScript: {
    path: "/docs/rapidoc.js",
    isOpen: true,
    GET: {
      id: "getDocsScript",
      summary: "Get the script that renders /docs",
      answers: { 200: "Script" },
      codes: ["not_acceptable"],
    },
  },
  docsErrors: {
    path: "/docs/errors",
    isOpen: true,
    GET: {
      id: "getErrorTexts",
      summary: "Browse the error codes",
      answers: { 200: "Page" },
      codes: ["not_acceptable"],
    },
  },
} as const;
