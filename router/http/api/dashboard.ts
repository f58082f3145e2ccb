/** The files of the dashboard, and what it reads besides the admin API. routes.ts names their handlers. */
export const dashboardResources = {
  dashboardFile: {
    path: "/dashboard/{file}",
    isOpen: true,
    GET: {
      id: "getDashboardFile",
      summary: "Get a file of the dashboard",
      responses: { 200: "DashboardFile" },
      codes: ["not_found"],
    },
  },
  access: {
    path: "/v1/access",
    GET: {
      id: "getAccess",
      summary: "Get the permissions of the request's token",
      query: ["timeout"],
      responses: { 200: "Access" },
    },
  },
  activity: {
    path: "/v1/activity",
    GET: {
      id: "getActivity",
      summary: "Get the cluster's recent request rates, latency and cache hit rate",
      query: ["after", "node.activity", "timeout"],
      responses: { 200: "Activity" },
      codes: ["not_found"],
    },
  },
  slowRequests: {
    path: "/v1/slow-requests",
    GET: {
      id: "getSlowRequests",
      summary: "Get the latest slow requests of all nodes and routers",
      query: ["timeout"],
      responses: { 200: "SlowRequests" },
    },
  },
  settingDescriptions: {
    path: "/v1/setting-descriptions",
    GET: {
      id: "listSettingDescriptions",
      summary: "List the cluster settings with their defaults and meanings",
      query: ["timeout"],
      responses: { 200: "SettingDescription[]" },
    },
  },
  top: {
    path: "/v1/top",
    GET: {
      id: "getTop",
      summary: "Get the hottest keys, the largest values and the busiest tokens of the last minute",
      query: ["limit.top", "timeout"],
      responses: { 200: "Top" },
    },
  },
  views: {
    path: "/v1/views",
    GET: {
      id: "getViews",
      summary: "Get a summary of the local view of each reachable node, which needs no quorum",
      query: ["timeout"],
      responses: { 200: "Views" },
    },
  },
} as const;
