// Checks `ferrolite proxy` through libSQL's client for JavaScript, over HTTP and WebSocket.
//
//     node proxy.mjs SERVERS PROGRAM CLUSTER
//
// CLUSTER is the program that kills and starts nodes. Prints as checks.py does. The delay and the memory are reported, not checked,
// because they depend on the build.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { promisify } from "node:util";

import { createClient } from "@libsql/client/web";

const [, , servers, program, cluster] = process.argv;
const control = async (...words) => (await promisify(execFile)(cluster, words)).stdout.trim();
const leaderAt = async (address) => (await fetch(`http://${address}/status?key=store.leader.addr`)).json();

async function check(name, run) {
  try {
    console.log(`ok - proxy: ${name}${(await run()) ?? ""}`);
  } catch (error) {
    console.log(`not ok - proxy: ${name}: ${String(error.stack).replaceAll("\n", " ").slice(0, 600)}`);
  }
}

// The proxy's only seed is the node that is killed first.
const seed = await leaderAt(servers.split(",")[0]);
const proxy = spawn(program, ["proxy", "--listen", "127.0.0.1:0", "--servers", seed, "--log-level", "error"], { stdio: ["ignore", "pipe", "inherit"] });
process.on("exit", () => proxy.kill("SIGKILL"));
const address = String(await once(proxy.stdout, "data")).trim().split("://")[1];
const connect = (scheme) => createClient({ url: `${scheme}://${address}/proxied/` });
const admin = connect("http");
const insert = (n) => ({ sql: "INSERT INTO written VALUES (?)", args: [n] });
let next = 0;

const operations = {
  read: async (db) => void (await db.execute("SELECT count(*) FROM written")),
  write: async (db, n) => (await db.execute(insert(n)), n),
  async transaction(db, n) {
    const transaction = await db.transaction("write");
    try {
      await transaction.execute(insert(n));
      await transaction.commit();
      return n;
    } finally {
      transaction.close();
    }
  },
};
const clients = ["http", "ws"].flatMap((scheme) => Object.keys(operations).map((kind) => ({ name: `${scheme} ${kind}`, kind, db: connect(scheme) })));

/** Runs all clients without a pause, from before `disturb` until after it. Returns the longest wait for a success. */
async function under(disturb, maxErrors) {
  const acknowledged = [];
  let isOver = false;
  let longest = 0;
  async function work({ name, kind, db }) {
    const errors = [];
    for (let after = 0, last = performance.now(); after < 20; ) {
      try {
        acknowledged.push(await operations[kind](db, next++));
        longest = Math.max(longest, performance.now() - last);
        last = performance.now();
        if (isOver) after++;
      } catch (error) {
        errors.push(error);
        assert.ok(errors.length <= maxErrors, `${name}: ${errors.join("; ")}`);
      }
    }
  }
  for (const { kind, db } of clients) await operations[kind](db, next++);
  const outcomes = await Promise.allSettled([...clients.map(work), disturb().finally(() => (isOver = true))]);
  for (const { reason } of outcomes) if (reason) throw reason;
  const stored = (await admin.execute("SELECT n FROM written")).rows.map((row) => row.n);
  const distinct = new Set(stored);
  assert.equal(stored.length, distinct.size, "a write was applied twice");
  assert.deepEqual(acknowledged.filter((n) => n !== undefined && !distinct.has(n)), [], "acknowledged writes were lost");
  return ` (longest delay ${Math.round(longest)} ms)`;
}

// No unique key, so that a repeated request shows as a duplicate.
await admin.execute("CREATE TABLE written(n INTEGER)");
for (const round of ["its only seed", "the next leader"]) {
  await check(`at most one error when ${round} is killed`, async () => {
    const leader = await control("id", await leaderAt(address));
    try {
      return await under(() => control("kill", leader), 1);
    } finally {
      await control("start", leader);
    }
  });
}
await check("at most one error when the leader hangs", async () => {
  const id = await control("id", await leaderAt(address));
  try {
    return await under(() => control("pause", id), 1);
  } finally {
    await control("resume", id);
  }
});
await check("no error when leadership is transferred", () =>
  under(async () => assert.equal((await fetch(`http://${address}/leader`, { method: "POST" })).status, 200), 0),
);
await check("requests go straight to the leader", async () => {
  const response = await fetch(`http://${address}/status?key=store.raft.state`);
  assert.equal(await response.json(), "Leader");
});
await check("a large download and its upload are streamed", async () => {
  await admin.execute("CREATE TABLE large AS SELECT randomblob(4000) FROM generate_series(1, 10000)");
  const file = await (await fetch(`http://${address}/proxied/db/backup`)).arrayBuffer();
  assert.equal((await fetch(`http://${address}/proxied-copy/boot`, { method: "POST", body: file })).status, 200);
  const count = await (await fetch(`http://${address}/proxied-copy/db/query?q=SELECT+count(*)+FROM+large`)).json();
  assert.deepEqual(count.results[0].values, [[10000]]);
  return ` (peak memory ${readFileSync(`/proc/${proxy.pid}/status`, "utf8").match(/VmHWM:\s*(.*)/)[1]})`;
});
await check("pages of other sites are refused", async () => {
  const headers = { Origin: "https://other.example" };
  const response = await fetch(`http://${address}/proxied/db/execute`, { method: "POST", headers, body: '["DELETE FROM written"]' });
  assert.equal(response.status, 403);
});
await check("SIGTERM ends it with status 0", async () => {
  proxy.kill();
  assert.deepEqual(await once(proxy, "exit"), [0, null]);
});
for (const { db } of clients) db.close();
console.log("end");
