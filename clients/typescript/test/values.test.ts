import assert from "node:assert/strict";
import { test } from "node:test";
import { nextSuffix } from "../src/ids.js";
import { JsonNumber } from "../src/index.js";
import { parse, stringify } from "../src/json.js";
import { fakeNode, ok, PAYMENT, stored } from "./fake-node.js";

test("JSON numbers keep their exact text", () => {
  const text = String.raw`{"a":[1,0.5,9007199254740993,1.50,1e400,-0,0.12345678901234567890],"b":"\"1.50\\"}`;
  const value = parse(text) as { a: unknown[] };
  assert.deepEqual(value.a.slice(0, 4), [1, 0.5, 9007199254740993n, new JsonNumber("1.50")]);
  assert.equal(stringify(value), text);
});

test("an inexact or out-of-range input is refused by name, and not sent", async (t) => {
  const { client, requests } = await fakeNode(t, []);
  const inputs = [
    ...[12.5, 5, "5", null, -1n, 2n ** 128n].map((amount) => ({ amount })),
    ...[{ user_data_64: 2n ** 64n }, { code: 65_536 }, { ledger: 1.5 }, { not_before: new Date(NaN) }],
    ...[{ metadata: { rate: NaN } }, { id: [1n] }, { debit_account_id: 1 }],
  ];
  for (const input of inputs) {
    const message = new RegExp(`^transfer\\.${Object.keys(input).join()} `);
    await assert.rejects(client.transfer({ ...PAYMENT, ...(input as object) }), { name: "InvalidError", message });
  }
  assert.deepEqual(requests, []);
});

test("responses are exact, and keep what the library does not know", async (t) => {
  const amount = 2n ** 128n - 1n;
  const rest = { flags: ["new_flag"], metadata: { amount: "1" }, new_field: { id: "2" } };
  const { client } = await fakeNode(t, [ok(stored(1, { amount: String(amount), ...rest }))]);
  const transfer = await client.getTransfer(1n);
  assert.deepEqual(transfer, { ...transfer, amount, ...rest });
});

test("an iterator follows next_page with the same filter", async (t) => {
  const pages = [ok({ transfers: [stored(1)], next_page: "t1.7" }), ok({ transfers: [stored(2)] })];
  const { client, requests } = await fakeNode(t, pages);
  const ids = [];
  for await (const { id } of client.accountTransfers(5n, { debits: false, user_data_64: 3n })) ids.push(id);
  assert.deepEqual(ids, [1n, 2n]);
  assert.equal(requests[1]?.url, "/v1/accounts/5/transfers?debits=false&user_data_64=3&page=t1.7");
});

test("ids increase within a millisecond, and when the clock steps back", () => {
  const now = Date.now();
  let previous = 0n;
  for (const ms of [now, now, now - 60_000, now + 1]) {
    const suffix = nextSuffix(ms);
    assert.ok(previous < suffix && suffix < 2n ** 88n);
    previous = suffix;
  }
  assert.equal(previous >> 46n, BigInt(now + 1));
});

test("ids follow the weights, or the shard of their sibling", async (t) => {
  const shards = [{ weight: 0 }, { weight: 0, prefix: "8000000001" }, { weight: 3, prefix: "f000000002" }];
  const { client, requests } = await fakeNode(t, [ok({ shards })]);
  for (const id of await Promise.all([client.newId(), client.newId()])) assert.equal(id >> 88n, 0xf000000002n);
  assert.equal((await client.newIdBeside(0x8000000001n << 88n)) >> 88n, 0x8000000001n);
  assert.equal(requests.length, 1);
  for (const sibling of [7n, 0x9999999999n << 88n]) assert.ok((await client.newIdBeside(sibling)) < 2n ** 127n);
});
