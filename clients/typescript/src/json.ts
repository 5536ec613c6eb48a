// JSON with exact numbers.

const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

// TypeScript's library does not declare JSON.rawJSON.
const { rawJSON } = JSON as JSON & { rawJSON: (text: string) => unknown };

/** A JSON number that a JavaScript number would change, such as `1.50` or `0.12345678901234567890`. */
export class JsonNumber {
  constructor(readonly text: string) {
    if (!NUMBER.test(text)) throw new TypeError(`${text} is not a JSON number`);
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
  // A reviver is several times slower than a plain parse, and most text needs none.
  const plain: unknown = JSON.parse(text);
  const tokens = text.match(STRING_OR_NUMBER) ?? [];
  if (tokens.every((token) => token.startsWith('"') || typeof exactNumber(token) === "number")) return plain;
  return JSON.parse(text, (_, value: unknown, context?: { source: string }) =>
    typeof value === "number" && context ? exactNumber(context.source) : value,
  );
}

/** Like `JSON.stringify`, but writes bigints and JsonNumbers as numbers, and refuses NaN and infinities. */
export function stringify(value: object): string {
  return JSON.stringify(value, function (this: Record<string, unknown>, key, item: unknown) {
    // Applications often define BigInt.prototype.toJSON, in which case `item` is already a string.
    const original = this[key];
    if (typeof original === "bigint" || original instanceof JsonNumber) return rawJSON(original.toString());
    if (typeof item === "number" && !Number.isFinite(item)) throw new TypeError(`${item} is not a JSON number`);
    return item;
  });
}
