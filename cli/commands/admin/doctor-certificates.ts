/**
 * The check of `kvorum doctor` for certificates that expire.
 * @module
 */
import type { Scrape } from "./doctor-metrics.ts";
import type { Finding } from "./doctor-placement.ts";

const dayMs = 86_400_000;
/** The time at which the alert KvorumCertificateExpiring fires too. */
const warningDays = 30;

/** @returns the problems, or else the next expiry; nothing without TLS */
export function certificateFindings(scrapes: readonly Scrape[]): readonly Finding[] {
  const check = "certificates";
  const findings = scrapes
    .flatMap(expiriesOf)
    .sort((a, b) => a.leftMs - b.leftMs)
    .map(({ what, leftMs }): Finding => {
      if (leftMs <= 0) return { check, verdict: "failed", detail: `${what} has expired: see kvorum certs` };
      const days = Math.floor(leftMs / dayMs);
      const detail = `${what} expires in ${days} ${days === 1 ? "day" : "days"}`;
      return days < warningDays
        ? { check, verdict: "warning", detail: `${detail}: see kvorum certs` }
        : { check, verdict: "ok", detail: `${detail}, and no other earlier` };
    });
  const problems = findings.filter(({ verdict }) => verdict !== "ok");
  return problems.length > 0 ? problems : findings.slice(0, 1);
}

function expiriesOf({ host, metrics, connectionError }: Scrape): { what: string; leftMs: number }[] {
  if (connectionError === "CERT_HAS_EXPIRED") return [{ what: `the certificate of ${host}`, leftMs: 0 }];
  const samples = metrics.matchAll(
    /^kvorum_certificate_expiry_timestamp_seconds\{.*file="(\w+)".*\} (\S+)$/gm,
  );
  return [...samples].map(([, file = "", seconds]) => ({
    what: `--${file.replaceAll("_", "-")} of ${host}`,
    leftMs: Number(seconds) * 1000 - Date.now(),
  }));
}
