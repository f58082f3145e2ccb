/** The admin API's stored tokens. Reads need `admin` access too. */
export const tokenResources = {
  tokens: {
    path: "/v1/admin/tokens",
    GET: {
      id: "listTokens",
      summary: "List stored tokens with their last use; needs admin access",
      placementOperation: "tokens.list",
      responses: { 200: "Token[]" },
    },
    POST: {
      id: "createToken",
      summary: "Create a stored token; only this response has its `secret`",
      placementOperation: "tokens.create",
      body: "NewToken",
      responses: { 201: "Token" },
      codes: ["blocked"],
    },
  },
  token: {
    path: "/v1/admin/tokens/{name}",
    GET: {
      id: "getToken",
      summary: "Get a stored token; needs admin access",
      placementOperation: "tokens.get",
      responses: { 200: "Token" },
    },
    PATCH: {
      id: "changeToken",
      summary: "Replace a token's grants, rates or TTL; null removes a rate or the expiry",
      placementOperation: "tokens.patch",
      body: "TokenChange",
      responses: { 200: "Token" },
    },
    DELETE: {
      id: "revokeToken",
      summary: "Revoke a token, and end its streams and connections",
      placementOperation: "tokens.revoke",
      responses: { 200: "RevokedToken" },
    },
  },
  tokenRotation: {
    path: "/v1/admin/tokens/{name}/rotate",
    POST: {
      id: "rotateToken",
      summary: "Give a token a new `secret`; the replaced one stays valid during `overlap`",
      placementOperation: "tokens.rotate",
      body: "TokenRotation",
      responses: { 200: "Token" },
    },
  },
} as const;
