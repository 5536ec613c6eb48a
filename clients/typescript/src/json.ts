// JSON with exact numbers. In Node.js 20, JSON.parse and JSON.stringify give no access to a number's text, so such
// numbers pass through them as strings with a random prefix.

import { randomUUID } from "node:crypto";

const MARK = randomUUID();
const NUMBER = String.raw`-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?`;
const ONLY_NUMBER = new RegExp(`^${NUMBER}$`);
const STRING_OR_NUMBER = new RegExp(String.raw`"[^"\\]*(?:\\.[^"\\]*)*"|${NUMBER}`, "g");
const MARKED = new RegExp(`"${MARK}([^"]*)"`, "g");

/** A JSON number that a JavaScript number would change, such as `1.50` or `0.12345678901234567890`. */
export class JsonNumber {
  constructor(readonly text: string) {
    if (!ONLY_NUMBER.test(text)) throw new TypeError(`${text} is not a JSON number`);
  }

  toString(): string {
    return this.text;
  }
}

/** A JSON value. Integers beyond `Number.MAX_SAFE_INTEGER` are bigints. */
export type Json = null | boolean | string | number | bigint | JsonNumber | Json[] | { [key: string]: Json };
export type Metadata = Record<string, Json>;

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function exactNumber(text: string): number | bigint | JsonNumber {
  const number = Number(text);
  if (/^-?\d+$/.test(text) && !Number.isSafeInteger(number)) return BigInt(text);
  return String(number) === text ? number : new JsonNumber(text);
}

/** Like `JSON.parse`, but returns a bigint or a JsonNumber for each number that would otherwise change. */
export function parse(text: string): unknown {
  const plain: unknown = JSON.parse(text);
  const marked = text.replace(STRING_OR_NUMBER, (token) =>
    token.startsWith('"') || typeof exactNumber(token) === "number" ? token : `"${MARK}${token}"`,
  );
  if (marked.length === text.length) return plain;
  return JSON.parse(marked, (_, value: unknown) =>
    typeof value === "string" && value.startsWith(MARK) ? exactNumber(value.slice(MARK.length)) : value,
  );
}

/** Like `JSON.stringify`, but writes bigints and JsonNumbers as numbers, and refuses NaN and infinities. */
export function stringify(value: object): string {
  const text = JSON.stringify(value, function (this: Record<string, unknown>, key, item: unknown) {
    // Applications often define BigInt.prototype.toJSON, in which case `item` is already a string.
    const original = this[key];
    if (typeof original === "bigint" || original instanceof JsonNumber) return MARK + original.toString();
    if (typeof item === "number" && !Number.isFinite(item)) throw new TypeError(`${item} is not a JSON number`);
    return item;
  });
  return text.replace(MARKED, "$1");
}
