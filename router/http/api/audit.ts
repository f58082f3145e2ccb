/** The router serves the audit log, because it first sends placement the records that it still holds. */
export const auditResources = {
  audit: {
    path: "/v1/admin/audit",
    isClusterWide: true,
    GET: {
      id: "listAudit",
      summary: "List the records of the audit log, newest first; needs admin access",
      query: ["since.audit", "until.audit", "by.audit", "type.audit", "limit", "cursor"],
      responses: { 200: "AuditRecord[]" },
      codes: ["blocked"],
    },
  },
} as const;
