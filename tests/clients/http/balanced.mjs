// Kills the leader while a libSQL client writes through a load balancer. Fails unless the client recovers while that node
// is down, and every acknowledged row is stored exactly once.
//
//     node balanced.mjs BALANCER CLUSTER
//
// CLUSTER is the program that kills and starts nodes.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { createClient } from "@libsql/client/http";

const [, , balancer, cluster] = process.argv;
const control = async (...words) => (await promisify(execFile)(cluster, words)).stdout.trim();
const db = createClient({ url: `http://${balancer}/balanced/` });
const acknowledged = [];
let next = 0;

/** Inserts a row. Every other row uses a transaction, whose requests the load balancer spreads over the nodes. */
async function insert(n) {
  const statement = { sql: "INSERT INTO written VALUES (?)", args: [n] };
  if (n % 2 === 0) return db.execute(statement);
  const transaction = await db.transaction("write");
  try {
    await transaction.execute(statement);
    await transaction.commit();
  } finally {
    transaction.close();
  }
}

/** Writes until `isDone()`, and then until 30 consecutive writes succeed, which no rotation over a dead node allows. */
async function write(isDone) {
  for (let streak = 0, failures = 0; streak < 30; ) {
    const counts = isDone();
    const n = next++;
    try {
      await insert(n);
      acknowledged.push(n);
      if (counts) streak++;
    } catch (error) {
      assert.ok(++failures < 300, error);
      streak = 0;
      await sleep(100);
    }
  }
}

// No unique key, so that a repeated request shows as a duplicate.
await db.execute("CREATE TABLE written(n INTEGER)");
await write(() => true);
const leader = await control("id", await (await fetch(`http://${balancer}/status?key=store.leader.addr`)).json());
try {
  let isKilled = false;
  await Promise.all([control("kill", leader).then(() => (isKilled = true)), write(() => isKilled)]);
  const stored = (await db.execute("SELECT n FROM written")).rows.map((row) => row.n);
  const distinct = new Set(stored);
  assert.equal(stored.length, distinct.size, "a write was applied twice");
  assert.deepEqual(acknowledged.filter((n) => !distinct.has(n)), [], "acknowledged writes were lost");
} finally {
  await control("start", leader);
  db.close();
}
