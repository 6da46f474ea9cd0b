// An embedded replica of libSQL's client for JavaScript, which replicas.py controls.
//
//     node replica.mjs FILE URL [TOKEN]
//
// Each line of the input is SQL, or empty for a sync. The output has a line of JSON for the opening, and for each of those.
import { createInterface } from "node:readline";

import { createClient } from "@libsql/client";

const [, , file, syncUrl, authToken] = process.argv;
const report = (run) =>
  (async () => ({ rows: await run() }))()
    .catch((error) => ({ error: String(error) }))
    .then((outcome) => console.log(JSON.stringify(outcome)));

let db;
await report(() => ((db = createClient({ url: `file:${file}`, syncUrl, authToken })), []));
for await (const sql of createInterface({ input: process.stdin })) {
  await report(async () => (sql ? (await db.execute(sql)).rows.map((row) => Array.from(row)) : (await db.sync(), [])));
}
db?.close();
