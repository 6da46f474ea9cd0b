// Checks long-lived WebSockets on a cluster with TLS and users, through libSQL's clients for JavaScript.
//
//     node websocket.mjs SERVERS PROGRAM [OPTION…]
//
// PROGRAM is ferrolite, and the options connect it as an administrator. HTTP_TOKEN is a token of the user `app`. Prints as
// checks.py does.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { generateKeyPairSync, sign } from "node:crypto";
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { createClient } from "@libsql/client/ws";
import { openWs } from "@libsql/hrana-client";

const [, , list, program, ...options] = process.argv;
const servers = list.split(",");
const authToken = process.env.HTTP_TOKEN;
const administer = (...words) => execFileSync(program, [...words, ...options], { encoding: "utf8", stdio: "pipe" });
const clients = [];

/** Opens a stream in version 3, on a socket of its own. */
async function open(server, token, database = "socket") {
  const client = openWs(`wss://${server}/${database}`, token, 3);
  clients.push(client);
  assert.equal(await client.getVersion(), 3);
  return client.openStream();
}

/** Calls `attempt` until it succeeds. */
async function eventually(attempt) {
  for (let count = 0; ; count++) {
    try {
      return await attempt(count);
    } catch (error) {
      if (count === 600) throw error;
      await sleep(100);
    }
  }
}

/** Opens a transaction with a new token, which a follower may not know yet. */
const begin = (server, token) =>
  eventually(async (count) => {
    const stream = await open(server, token(count));
    await stream.sequence("BEGIN; INSERT INTO t VALUES ('lost')");
    return stream;
  });

async function assertRevoked(stream) {
  await eventually(() => assert.ok(stream.client().closed));
  await assert.rejects(async () => stream.run("COMMIT"), /expired, or access was revoked/);
  const other = await open(servers[0], authToken);
  assert.equal((await other.run("DELETE FROM t")).affectedRowCount, 0);
}

const checks = {
  async "libsql:// needs a valid token"() {
    const [valid, ...invalid] = [authToken, "wrong", undefined].map((token) => () => {
      clients.push(createClient({ url: `libsql://${servers[1]}/socket`, authToken: token }));
      return clients.at(-1).execute("CREATE TABLE t(a)");
    });
    for (const create of invalid) await assert.rejects(create, /not authorized/);
    await valid();
  },
  async "values and cursors at every node"() {
    const text = "ä€".repeat(5000);
    for (const server of servers) {
      const stream = await open(server, authToken);
      assert.ok((await stream.queryValue(["SELECT ?", [text]])).value === text);
      const batch = stream.batch(true);
      const result = batch.step().query("SELECT value, zeroblob(150) FROM generate_series(1, 1100)");
      await batch.execute();
      assert.equal((await result).rows[1099].value, 1100);
      assert.equal(await stream.getAutocommit(), true);
    }
  },
  async "a stream reports the deletion of its database once"() {
    const stream = await open(servers[1], authToken, "deleted");
    await stream.sequence("PRAGMA foreign_keys = ON; CREATE TABLE t(a)");
    administer("drop", "deleted", "--yes");
    await assert.rejects(stream.run("SELECT * FROM t"), /was deleted|no such table/);
    await stream.run("CREATE TABLE t(a)");
  },
  async "revocation closes the socket and rolls back, at every node"() {
    for (const server of servers) {
      const token = administer("user", "token", "app", "--name", "socket").match(/[\w.-]{20,}/g).at(-1);
      const stream = await begin(server, () => token);
      administer("user", "token", "app", "--name", "socket", "--revoke");
      await assertRevoked(stream);
    }
  },
  async "expiry closes the socket and rolls back"() {
    const { publicKey, privateKey } = generateKeyPairSync("ed25519");
    const file = `${process.env.CLUSTER_DIR}/issuer.pem`;
    writeFileSync(file, publicKey.export({ type: "spki", format: "pem" }));
    administer("user", "key", "issuer", file);
    administer("user", "add", "issuer", "--write", "*", "--no-password");
    const leewaySeconds = 60;
    // Each attempt gets a longer lifetime, in case the machine is slow.
    const jwt = (count) => {
      const parts = [{ alg: "EdDSA", typ: "JWT" }, { exp: Math.ceil(Date.now() / 1000) - leewaySeconds + 1 + Math.min(count, 20) }];
      const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
      return `${signed}.${sign(null, Buffer.from(signed), privateKey).toString("base64url")}`;
    };
    await assertRevoked(await begin(servers[1], jwt));
  },
};
for (const [name, check] of Object.entries(checks)) {
  try {
    await check();
    console.log(`ok - websocket: ${name}`);
  } catch (error) {
    console.log(`not ok - websocket: ${name}: ${String(error?.stack ?? error).replace(/\s+/g, " ").slice(0, 400)}`);
  }
}
for (const client of clients) client.close();
console.log("end");
