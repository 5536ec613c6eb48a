// Resolves a client's settings from its options and the environment.

import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createSecureContext, type SecureContext } from "node:tls";

export interface ClientOptions {
  /** `host:port` or URLs, as a list or separated by commas. Default: `SHANRAQ_ADDRESS`, or `127.0.0.1:7400`. */
  address?: string | readonly string[];
  /**
   * Returns the bearer token for each attempt. It runs in the caller's async context, and should cache its tokens: only
   * transfers with equal tokens share a request. It takes precedence over `keyFile` and `key`.
   */
  token?: () => string | Promise<string>;
  /** A file with an API key, which is read for each attempt. Default: `SHANRAQ_KEY_FILE`. */
  keyFile?: string;
  /** An API key. Default: `SHANRAQ_KEY`. */
  key?: string;
  /** A PEM file with the CAs to trust instead of those of Node.js. Default: `SHANRAQ_CA_FILE`. */
  caFile?: string;
  /** A PEM file with a client certificate. Default: `SHANRAQ_CERTIFICATE`. */
  certificateFile?: string;
  /** A PEM file with the client certificate's private key. Default: `SHANRAQ_CERTIFICATE_KEY`. */
  certificateKeyFile?: string;
  /** The time for a call, including its retries. Default: 10,000. */
  deadlineMs?: number;
  /** The time for one attempt. Default: 3,000. */
  attemptTimeoutMs?: number;
}

export interface Config {
  /** Base URLs without a trailing slash. There is at least one. */
  addresses: string[];
  token: () => string | undefined | Promise<string>;
  /** False for a key, which is read once for a whole batch. */
  isTokenPerCaller: boolean;
  secureContext: SecureContext | undefined;
  deadlineMs: number;
  attemptTimeoutMs: number;
}

/** Timers overflow at about 25 days. */
const DURATION_MAX_MS = 2_000_000_000;

export function checkDuration(name: string, ms: number): number {
  if (ms > 0 && ms <= DURATION_MAX_MS) return ms;
  throw new RangeError(`${name} must be above 0 and at most ${DURATION_MAX_MS}, but is ${ms}`);
}

function baseUrl(address: string, index: number): string {
  const text = /^[^/]+:\d+$/.test(address) ? `http://${address}` : address;
  const url = /^https?:\/\//i.test(text) && URL.canParse(text) ? new URL(text) : undefined;
  if (!url || url.href !== url.origin + url.pathname) {
    // The address is not quoted, because it may contain a password.
    throw new TypeError(`address ${index + 1} must be host:port, or an http(s):// URL without credentials or a query`);
  }
  return url.href.replace(/\/+$/, "");
}

export function resolveConfig(options: ClientOptions, environment = process.env): Config {
  const variable = (name: string) => environment[`SHANRAQ_${name}`] || undefined;
  const addresses = [options.address ?? variable("ADDRESS") ?? "127.0.0.1:7400"].flat().join().split(",");
  const keyFile = options.keyFile ?? (options.key === undefined ? variable("KEY_FILE") : undefined);
  const key = options.key ?? variable("KEY");
  const [ca, cert, certKey] = [
    options.caFile ?? variable("CA_FILE"),
    options.certificateFile ?? variable("CERTIFICATE"),
    options.certificateKeyFile ?? variable("CERTIFICATE_KEY"),
  ].map((file) => (file === undefined ? undefined : readFileSync(file)));
  if (!cert !== !certKey) throw new TypeError("a client certificate and its key must be set together");
  return {
    addresses: addresses.map((address, index) => baseUrl(address.trim(), index)),
    token: options.token ?? (() => (keyFile === undefined ? key : readFile(keyFile, "utf8"))),
    isTokenPerCaller: Boolean(options.token),
    secureContext: (ca ?? cert) ? createSecureContext({ ca, cert, key: certKey }) : undefined,
    deadlineMs: checkDuration("deadlineMs", options.deadlineMs ?? 10_000),
    attemptTimeoutMs: checkDuration("attemptTimeoutMs", options.attemptTimeoutMs ?? 3_000),
  };
}
