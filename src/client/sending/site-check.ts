import type { SiteReport } from "../../core/mirror/site-report.ts";
import type { Endpoint } from "../endpoints/endpoints.ts";
import { probe } from "../endpoints/exchange.ts";
import { isJsonObject, jsonOf, refusalOf, type HttpResponse } from "../responses/response.ts";
import type { CallContext } from "./attempt.ts";
import { clearTimeout, setTimeout } from "../timer.ts";

/** If one endpoint has not reported by then, the others are queried too. */
const HEDGE_MS = 250;

/**
 * Queries a site about a bucket, on the route that the supplied proxies forward for mirrors. Never rejects.
 * @returns the first report, or why there is none
 */
export async function checkSite(site: CallContext, bucket: string): Promise<SiteReport | string> {
  const { endpoints, discovery, outage, modules } = site;
  discovery?.poll();
  const query = async (endpoint: Endpoint): Promise<SiteReport> => {
    const sentAt = modules.now();
    const response = await probe(endpoint, `/v1/mirrors/${bucket}/replication`, endpoints.headers);
    const report = response && reportIn(response);
    if (report === undefined) throw new Error(`${endpoint.url} ${problemIn(response)}`);
    outage.end(sentAt);
    return report;
  };
  const first = endpoints.all[Math.floor(modules.random() * endpoints.all.length)] as Endpoint;
  const firstReport = query(first);
  let timer: ReturnType<typeof setTimeout> | undefined;
  const hedge = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, HEDGE_MS);
    firstReport.catch(resolve);
  });
  const others = endpoints.all.filter((endpoint) => endpoint !== first);
  try {
    return await Promise.any([
      firstReport,
      ...others.map((other) => hedge.then(() => query(other))),
    ]);
  } catch (error) {
    return (error as AggregateError).errors.map(({ message }: Error) => message).join(", ");
  } finally {
    clearTimeout(timer);
  }
}

function reportIn({ status, body }: HttpResponse): SiteReport | undefined {
  const json = status === 200 ? jsonOf(body) : undefined;
  if (!isJsonObject(json) || typeof json["cluster"] !== "string") return undefined;
  const { mirror } = json;
  const isValid =
    mirror === undefined ||
    (isJsonObject(mirror) &&
      /^[!-~]+$/.test(String(mirror["id"])) &&
      Number.isInteger(mirror["epoch"]));
  return isValid ? (json as unknown as SiteReport) : undefined;
}

function problemIn(response: HttpResponse | undefined): string {
  if (response === undefined) return "does not respond";
  const { code } = refusalOf(response).error;
  return code === "method-not-allowed" ? "needs release 0.8.0" : `responds with ${code}`;
}
