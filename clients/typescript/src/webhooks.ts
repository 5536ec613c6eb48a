// Verifies webhooks according to the Standard Webhooks specification.

import { createHmac, timingSafeEqual } from "node:crypto";
import { decode } from "./codec.js";
import { isObject, parse } from "./json.js";
import type { LedgerEvent } from "./types.js";

const TOLERANCE_SECONDS = 300;

/** The headers of a `node:http` request, or a `Headers` object. Names may have any case. */
export type WebhookHeaders = Record<string, string | string[] | undefined> | Iterable<[string, string]>;

/** The request is not an authentic, recent and well-formed webhook. */
export class WebhookError extends Error {
  override readonly name = "WebhookError";

  constructor(
    readonly code: "invalid_secret" | "missing_header" | "invalid_timestamp" | "invalid_signature" | "invalid_body",
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

function header(headers: WebhookHeaders, name: string): string {
  const entries = Symbol.iterator in headers ? [...headers] : Object.entries(headers);
  const value = entries.find(([key]) => key.toLowerCase() === name)?.[1];
  if (!value) throw new WebhookError("missing_header", `the header ${name} is missing`);
  return [value].flat().join(" ");
}

function signingKey(secret: string): Buffer {
  const base64 = /^(?:whsec_)?([A-Za-z0-9+/]{2,}={0,2})$/.exec(secret.trim())?.[1];
  if (!base64) throw new WebhookError("invalid_secret", "a webhook secret must be whsec_ followed by Base64");
  return Buffer.from(base64, "base64");
}

function parseEvents(body: string | Uint8Array): LedgerEvent[] {
  try {
    const message = parse(Buffer.from(body).toString());
    if (!isObject(message) || message.type !== "events.batch") return [decode("Event", message)];
    const { events } = message.data as { events: unknown[] };
    return events.map((event) => decode("Event", event));
  } catch (cause) {
    throw new WebhookError("invalid_body", "the body is neither an event nor a batch of events", { cause });
  }
}

/**
 * Returns the events of a webhook request, or throws a WebhookError. `body` must be the bytes as they arrived. While
 * you rotate a secret, pass both the old and the new one.
 */
export function verifyWebhook(
  secrets: string | readonly string[],
  headers: WebhookHeaders,
  body: string | Uint8Array,
  now = new Date(),
): LedgerEvent[] {
  const keys = [secrets].flat().map(signingKey);
  const id = header(headers, "webhook-id");
  const timestamp = header(headers, "webhook-timestamp");
  const signatures = header(headers, "webhook-signature").split(" ");
  const ageSeconds = Math.floor(now.getTime() / 1000) - Number(timestamp);
  if (!(/^\d+$/.test(timestamp) && Math.abs(ageSeconds) <= TOLERANCE_SECONDS)) {
    throw new WebhookError("invalid_timestamp", "webhook-timestamp is not within 5 minutes of the current time");
  }
  const isAuthentic = keys.some((key) => {
    const digest = createHmac("sha256", key).update(`${id}.${timestamp}.`).update(body).digest("base64");
    const expected = Buffer.from(`v1,${digest}`);
    return signatures
      .map((signature) => Buffer.from(signature))
      .some((signature) => signature.length === expected.length && timingSafeEqual(signature, expected));
  });
  if (!isAuthentic) throw new WebhookError("invalid_signature", "no signature matches the secret and the body");
  return parseEvents(body);
}
