import assert from "node:assert/strict";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { inspect } from "node:util";
import { resolveConfig } from "../src/config.js";
import { createAll, fakeNode, PAYMENT } from "./fake-node.js";

test("options take precedence over the environment", () => {
  const environment = { SHANRAQ_ADDRESS: "127.0.0.1:1, https://[::1]:2/ledger/", SHANRAQ_KEY_FILE: "unused" };
  assert.deepEqual(resolveConfig({}, {}).addresses, ["http://127.0.0.1:7400"]);
  assert.deepEqual(resolveConfig({}, environment).addresses, ["http://127.0.0.1:1", "https://[::1]:2/ledger"]);
  assert.deepEqual(resolveConfig({ address: "127.0.0.1:3" }, environment).addresses, ["http://127.0.0.1:3"]);
  assert.equal(resolveConfig({ key: "option" }, environment).token(), "option");
});

test("invalid settings are refused, without repeating a password", () => {
  const addresses = ["", "127.0.0.1", "ftp://127.0.0.1", "http://a:secret@127.0.0.1"].map((address) => ({ address }));
  for (const options of [...addresses, { deadlineMs: NaN }, { attemptTimeoutMs: 0 }]) {
    assert.throws(
      () => resolveConfig(options, {}),
      (error) => !inspect(error).includes("secret"),
    );
  }
});

test("a changed key file takes effect, without whitespace or a byte order mark", async (t) => {
  const directory = await mkdtemp(join(tmpdir(), "shanraq-"));
  t.after(() => rm(directory, { recursive: true }));
  const keyFile = join(directory, "key");
  const { client, requests } = await fakeNode(t, [createAll], { keyFile });
  for (const key of ["one", "two"]) {
    await writeFile(keyFile, `\uFEFF${key}\r\n`);
    await client.transfer(PAYMENT);
    assert.equal(requests.at(-1)?.headers.authorization, `Bearer ${key}`);
  }
});

test("a key appears neither in the client nor in an error", async (t) => {
  const { client } = await fakeNode(t, [createAll], { key: "hidden\nkey", deadlineMs: 100 });
  await assert.rejects(client.getAccount(1n), (error) => !inspect([client, error], true, null).includes("hidden"));
});

test("a token callback that never returns ends a write as not done", async (t) => {
  const { client } = await fakeNode(t, [], { token: () => new Promise(() => undefined), deadlineMs: 100 });
  await assert.rejects(client.transfers([PAYMENT]), { name: "NotDoneError" });
});
