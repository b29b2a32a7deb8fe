/**
 * Serves the OpenAPI document, the API browser and the dashboard. These pages load nothing from other hosts.
 */
import * as z from "zod";
import { problem } from "../../api/problem.ts";
import { openApi } from "../openapi.ts";
import { createRoute, type HandlerResult, type RequestContext, type Route } from "../route.ts";
import { sha256Hex } from "../util/digest.ts";

/** The API browser's HTML. Its URLs are relative, so that it also works under `/replicas/{id}`. */
const DOCS = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Troika API</title>
<link rel="icon" href="data:,">
<script type="module" src="docs/viewer.js"></script>
<style>body { margin: 0; font-family: system-ui, sans-serif }</style>
</head>
<body>
<openapi-explorer spec-url="openapi.json" hide-server-selection="true"></openapi-explorer>
</body>
</html>
`;

/**
 * The API browser's Content Security Policy. It allows only this origin, plus the inline styles that the
 * viewer needs.
 */
const DOCS_POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; font-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/**
 * The dashboard's Content Security Policy. The `troika` Trusted Types policy is for the URL of the web worker
 * that verifies proofs.
 */
const DASHBOARD_POLICY = [
  "default-src 'none'",
  ...["script-src", "worker-src", "style-src", "connect-src"].map((source) => `${source} 'self'`),
  "img-src 'self' data:",
  ...["base-uri", "form-action", "frame-ancestors"].map((source) => `${source} 'none'`),
  "require-trusted-types-for 'script'",
  "trusted-types troika",
].join("; ");

const TYPES: ReadonlyMap<string, string> = new Map([
  ["js", "text/javascript; charset=utf-8"],
  ["css", "text/css; charset=utf-8"],
]);

const UNCHANGED = { description: "The content has not changed since the version in `If-None-Match`." };

interface Content {
  readonly text: string;
  readonly etag: string;
}

async function withEtag(text: string): Promise<Content> {
  return { text, etag: `"${(await sha256Hex(text)).slice(0, 32)}"` };
}

/** Serves content with an ETag. Caches must revalidate it, because a deployment can change it at any time. */
function cacheable(
  { request }: RequestContext,
  { text, etag }: Content,
  type: string,
  more: Readonly<Record<string, string>> = {},
): HandlerResult {
  const headers = { ...more, etag, "cache-control": "public, no-cache", "content-type": type };
  const known = request.headers.get("if-none-match");
  const hit = known !== null && (known.trim() === "*" || known.replaceAll("W/", "").includes(etag));
  return hit ? new Response(null, { status: 304, headers }) : new Response(text, { headers });
}

/**
 * Creates the page routes.
 * @param routes Returns the complete route table. It is a function because the table includes these routes.
 */
export function pageRoutes(routes: () => readonly Route[]): readonly Route[] {
  // These are computed once per isolate. We cache results instead of promises, because workerd ties a promise
  // to the request that created it.
  let description: Content | undefined;
  let viewer: Content | undefined;
  const dashboard = new Map<string, Content>();
  const dashboardFile = async (
    context: RequestContext,
    name: string,
    type: string,
  ): Promise<HandlerResult> => {
    const text = context.pages.dashboard[name];
    if (text === undefined) return problem("not-found", `the dashboard has no file ${name}`);
    const file = dashboard.get(name) ?? (await withEtag(text));
    dashboard.set(name, file);
    return cacheable(context, file, type, {
      "content-security-policy": DASHBOARD_POLICY,
      "x-content-type-options": "nosniff",
      "referrer-policy": "no-referrer",
    });
  };
  return [
    createRoute({
      method: "GET",
      path: "/openapi.json",
      access: "open",
      operationId: "getOpenApi",
      tag: "Cluster",
      summary: "Get the OpenAPI document of this API",
      responses: {
        200: {
          description: "An OpenAPI 3.1 document.",
          body: z.looseObject({ openapi: z.string() }),
          headers: ["ETag"],
        },
        304: UNCHANGED,
      },
      handle: async (context) => {
        description ??= await withEtag(JSON.stringify(openApi(routes())));
        return cacheable(context, description, "application/json");
      },
    }),
    createRoute({
      method: "GET",
      path: "/docs",
      access: "open",
      operationId: "getDocs",
      tag: "Cluster",
      summary: "Open the API browser",
      responses: { 200: { description: "A web page.", body: z.string(), type: "text/html; charset=utf-8" } },
      handle: () =>
        new Response(DOCS, {
          headers: {
            "content-type": "text/html; charset=utf-8",
            "cache-control": "public, no-cache",
            "content-security-policy": DOCS_POLICY,
          },
        }),
    }),
    createRoute({
      method: "GET",
      path: "/docs/viewer.js",
      access: "open",
      operationId: "getDocsScript",
      tag: "Cluster",
      summary: "Get the script of the API browser",
      responses: {
        200: {
          description: "A script.",
          body: z.string(),
          type: "text/javascript; charset=utf-8",
          headers: ["ETag"],
        },
        304: UNCHANGED,
      },
      handle: async (context) => {
        viewer ??= await withEtag(context.pages.viewer);
        return cacheable(context, viewer, "text/javascript; charset=utf-8");
      },
    }),
    createRoute({
      method: "GET",
      path: "/dashboard",
      access: "open",
      operationId: "getDashboard",
      tag: "Cluster",
      summary: "Open the dashboard",
      responses: {
        200: {
          description: "A web page.",
          body: z.string(),
          type: "text/html; charset=utf-8",
          headers: ["ETag"],
        },
        304: UNCHANGED,
      },
      handle: (context) =>
        // Redirect to drop a trailing slash, which would break the page's relative URLs.
        new URL(context.request.url).pathname.endsWith("/")
          ? new Response(null, { status: 302, headers: { location: "../dashboard" } })
          : dashboardFile(context, "page.html", "text/html; charset=utf-8"),
    }),
    createRoute({
      method: "GET",
      path: "/dashboard/:file",
      access: "open",
      operationId: "getDashboardFile",
      tag: "Cluster",
      summary: "Get a dashboard asset",
      responses: {
        200: { description: "A script or a style sheet.", textTypes: [...TYPES.values()], headers: ["ETag"] },
        304: UNCHANGED,
      },
      problems: ["not-found"],
      handle: (context, { params: { file } }) => {
        if (["health", "status", "readyz"].includes(file))
          return problem(
            "not-found",
            `there is no route /dashboard/${file}; remove /dashboard from the cluster's address`,
          );
        const type = TYPES.get(file.split(".").at(-1) ?? "");
        return type === undefined
          ? problem("not-found", `the dashboard has no file ${file}`)
          : dashboardFile(context, file, type);
      },
    }),
  ];
}
