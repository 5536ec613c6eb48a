// Converts between the caller's values and the API's JSON, as the generated table describes.

import { InvalidError, messageOf } from "./errors.js";
import { shapes } from "./generated.js";
import { isObject, stringify } from "./json.js";
import type { Schemas } from "./types.js";

/** The maximum of a small integer, a kind of scalar, the name of another schema, or a list of one of these. */
type Kind = number | string | Kind[];

const SHAPES: Record<string, { required: string[]; fields: Record<string, Kind> } | undefined> = shapes;

function invalid(path: string, expected: string, value: unknown): InvalidError {
  const actual = typeof value === "number" || typeof value === "bigint" ? `the ${typeof value} ${value}` : typeof value;
  return new InvalidError(`${path} must be ${expected}, but got ${actual}`);
}

/** Checks an id or amount, and returns its decimal form. */
export function decimal(value: unknown, path: string, bits = 128): string {
  if (typeof value === "bigint" && BigInt.asUintN(bits, value) === value) return value.toString();
  throw invalid(path, `a bigint from 0 to 2^${bits} - 1`, value);
}

/** Checks a value and converts it for `stringify`. An InvalidError names the field below `path`. */
export function encode(kind: keyof Schemas, value: unknown, path: string): Record<string, unknown> {
  return encodeField(kind, value, path) as Record<string, unknown>;
}

export function encodeTime(value: unknown, path: string): string {
  if (!(value instanceof Date)) return decimal(value, path, 64);
  if (Number.isNaN(value.getTime())) throw new InvalidError(`${path} is an invalid Date`);
  return value.toISOString();
}

function encodeField(kind: Kind | undefined, value: unknown, path: string): unknown {
  if (kind === undefined || value === undefined) return value;
  if (typeof kind === "number") {
    if (typeof value === "number" && Number.isInteger(value) && value >= 0 && value <= kind) return value;
    throw invalid(path, `an integer from 0 to ${kind}`, value);
  }
  if (kind === "u128" || kind === "u64") return decimal(value, path, kind === "u64" ? 64 : 128);
  if (kind === "time") return encodeTime(value, path);
  if (Array.isArray(kind)) {
    if (!Array.isArray(value)) throw invalid(path, "an array", value);
    return value.map((item, index) => encodeField(kind[0], item, `${path}[${index}]`));
  }
  if (!isObject(value)) throw invalid(path, "an object", value);
  if (kind === "metadata") {
    try {
      stringify(value);
    } catch (error) {
      throw new InvalidError(`${path} is not valid JSON: ${messageOf(error)}`);
    }
    return value;
  }
  const fields = Object.entries(value);
  return Object.fromEntries(
    fields.map(([name, item]) => [name, encodeField(SHAPES[kind]?.fields[name], item, `${path}.${name}`)]),
  );
}

/** Converts parsed JSON in place, and keeps unknown fields. Throws if it is not a value of the schema. */
export function decode<Name extends keyof Schemas>(name: Name, value: unknown): Schemas[Name] {
  return decodeField(name, value) as Schemas[Name];
}

function decodeField(kind: Kind, value: unknown): unknown {
  if (Array.isArray(kind)) return (value as unknown[]).map((item) => decodeField(kind[0] as Kind, item));
  if (kind === "u128" || kind === "u64") {
    if (typeof value === "string" && /^-?\d+$/.test(value)) return BigInt(value);
    throw new TypeError("an id, amount or timestamp is not a decimal string");
  }
  const shape = SHAPES[kind];
  if (!shape) return value;
  if (!isObject(value)) throw new TypeError(`${kind} is not an object`);
  const missing = shape.required.find((name) => value[name] == null);
  if (missing) throw new TypeError(`${kind} has no ${missing}`);
  for (const [name, field] of Object.entries(shape.fields)) {
    if (value[name] != null) value[name] = decodeField(field, value[name]);
  }
  return value;
}
