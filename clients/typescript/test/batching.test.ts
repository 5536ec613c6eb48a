import assert from "node:assert/strict";
import { test } from "node:test";
import type { NewTransfer } from "../src/index.js";
import { createAll, fakeNode, ok, PAYMENT, problem, reset, results, sentIds, stored, type Reply } from "./fake-node.js";

const PATIENT = { deadlineMs: 60_000, attemptTimeoutMs: 60_000 };

const payments = (count: number) =>
  Array.from({ length: count }, (_, index) => ({ ...PAYMENT, id: BigInt(index + 1) }));
const nameOf = (call: Promise<unknown>) =>
  call.then(
    () => "done",
    (error: unknown) => (error as Error).name,
  );

test("concurrent transfers share requests of at most 8,190", async (t) => {
  const { client, requests } = await fakeNode(t, [createAll], PATIENT);
  await Promise.all(payments(8200).map((payment) => client.transfer(payment)));
  assert.deepEqual(new Set(requests.map((request) => sentIds(request).length)), new Set([8190, 10]));
});

test("a batch stays within 4 MiB", async (t) => {
  const { client, requests } = await fakeNode(t, [createAll], PATIENT);
  const metadata = { note: "é".repeat(2000) };
  await Promise.all(payments(1100).map((payment) => client.transfer({ ...payment, metadata })));
  assert.equal(requests.length, 2);
  assert.ok(requests.every(({ body }) => Buffer.byteLength(body) < 4 * 1024 * 1024 + 20));
});

test("linked and imported transfers are sent alone", async (t) => {
  const { client, requests } = await fakeNode(t, [createAll]);
  const flagged = (["linked", "imported", "pending"] as const).map((flag) => ({ ...PAYMENT, flags: [flag] }));
  await Promise.all(flagged.map((payment) => client.transfer(payment)));
  assert.equal(requests.length, 3);
});

for (const [name, rejection, rejectionCount] of [
  ["is invalid", problem(400), 4],
  ["needs approval", problem(403, { proposal: "1" }), 2],
] as const) {
  test(`a transfer that ${name} fails only its own caller`, async (t) => {
    const reply: Reply = (response, request) => {
      (sentIds(request).includes("3") ? rejection : createAll)(response, request);
    };
    const { client, requests } = await fakeNode(t, [reply]);
    const outcomes = await Promise.all(payments(8).map((payment) => nameOf(client.transfer(payment))));
    assert.deepEqual(outcomes, ["done", "done", "InvalidError", "done", "done", "done", "done", "done"]);
    assert.equal(requests.filter((request) => sentIds(request).includes("3")).length, rejectionCount);
  });
}

test("callers in one batch keep their own deadlines", async (t) => {
  const afterTheHastyCall: Reply = (response, request) => {
    void hasty.then(() => {
      createAll(response, request);
    });
  };
  const { client } = await fakeNode(t, [afterTheHastyCall], PATIENT);
  const hasty = nameOf(client.transfer(PAYMENT, { deadlineMs: 500 }));
  assert.deepEqual(await Promise.all([hasty, nameOf(client.transfer(PAYMENT))]), ["UnknownError", "done"]);
});

test("one caller's doubt does not spread to a later caller", async (t) => {
  let later: Promise<string> | undefined;
  const loseResponse: Reply = (response, request) => {
    later = nameOf(client.transfer(PAYMENT));
    reset(response, request);
  };
  const { client } = await fakeNode(t, [loseResponse, problem(403)]);
  assert.equal(await nameOf(client.transfer(PAYMENT)), "UnknownError");
  assert.equal(await later, "InvalidError");
});

const CHAIN: NewTransfer[] = [
  { ...PAYMENT, id: 1n, flags: ["linked"] },
  { id: 2n, pending_id: 3n, flags: ["post_pending_transfer"], metadata: { a: 1, b: 2n } },
];
const REPEATED = results("exists", "linked_event_failed");

for (const [change, expected] of [
  [{}, "exists"],
  [{ amount: "4" }, "exists_with_different_amount"],
  [{ user_data_32: 4 }, "exists_with_different_user_data_32"],
  [{ metadata: { a: 1 } }, "exists_with_different_metadata"],
  [{ id: "8" }, "linked_event_failed"],
] as const) {
  test(`a repeated chain is compared with its records: ${expected}`, async (t) => {
    const post = stored(2, { pending_id: "3", flags: ["post_pending_transfer"], metadata: { b: 2, a: 1 }, ...change });
    const transfers = [stored(1, { flags: ["linked"] }), post, stored(3, { flags: ["pending"], timeout: 60 })];
    const { client } = await fakeNode(t, [REPEATED, ok({ transfers })]);
    const [, second] = await client.transfers(CHAIN);
    assert.equal(second?.result, expected);
    assert.equal(second.refusal?.result, expected === "exists" ? undefined : expected);
  });
}

test("a repeated chain that cannot be looked up is unknown", async (t) => {
  const { client } = await fakeNode(t, [REPEATED, problem(403)]);
  await assert.rejects(client.transfers(CHAIN), { name: "UnknownError", ids: [1n, 2n] });
});
