// Checks of a server through libSQL's client for JavaScript, alone and under Drizzle and Kysely, unmodified from npm.
//
//     node libsql.mjs SERVERS CLUSTER [OPTION…]
//
// CLUSTER is the program that starts (with those options) and kills them. Prints as checks.py does. Its packages are found from the folder that it is in. With
// HTTP_TOKEN it speaks TLS, and shows that token. With LIBSQL_SCHEME=ws it uses WebSockets.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";

import { createClient } from "@libsql/client/web";
import { LibsqlDialect } from "@libsql/kysely-libsql";
import { eq, sql } from "drizzle-orm";
import { drizzle } from "drizzle-orm/libsql/http";
import { integer, sqliteTable, text } from "drizzle-orm/sqlite-core";
import { Kysely } from "kysely";

const [, , list, cluster, ...options] = process.argv;
const authToken = process.env.HTTP_TOKEN;
const scheme = authToken ? "https" : "http";
const servers = list.split(",");
const transport = process.env.LIBSQL_SCHEME ?? scheme;
const urls = servers.map((server) => `${transport}://${server}/js-${transport}/`);
const client = createClient({ url: urls[1], authToken });
const checks = {
  async "statements and values"() {
    await client.execute("CREATE TABLE v(id INTEGER PRIMARY KEY, x)");
    const values = [null, 42, 1.5, "ä'\u0000\"", new Uint8Array([0, 255])];
    for (const value of values) await client.execute({ sql: "INSERT INTO v(x) VALUES (?)", args: [value] });
    const named = await client.execute({ sql: "INSERT INTO v(x) VALUES (:x)", args: { x: "named" } });
    assert.equal(named.lastInsertRowid, 6n);
    assert.equal(named.rowsAffected, 1);
    const { rows, columns } = await client.execute("SELECT x FROM v ORDER BY id");
    assert.deepEqual(columns, ["x"]);
    assert.deepEqual(rows.slice(0, 4).map((row) => row.x), values.slice(0, 4));
    assert.deepEqual(new Uint8Array(rows[4].x), values[4]);
  },
  async "a table rebuild, statement by statement"() {
    await client.executeMultiple(`CREATE TABLE shelf(id INTEGER PRIMARY KEY); CREATE TABLE jar(shelf REFERENCES shelf ON DELETE CASCADE);
      INSERT INTO shelf VALUES (1); INSERT INTO jar VALUES (1)`);
    await client.execute("PRAGMA foreign_keys=OFF");
    for (let round = 0; round < 10; round++) {
      await client.execute("CREATE TABLE __new_shelf(id INTEGER PRIMARY KEY)");
      await client.execute('INSERT INTO "__new_shelf" SELECT id FROM shelf');
      await client.execute("DROP TABLE shelf");
      await client.execute("ALTER TABLE __new_shelf RENAME TO shelf");
    }
    await assert.rejects(client.execute("DELETE FROM shelf"), /PRAGMA foreign_keys = OFF to keep them/);
    await client.execute("PRAGMA foreign_keys=ON");
    assert.equal((await client.execute("SELECT * FROM jar")).rows.length, 1);
    await client.execute("DELETE FROM shelf");
    assert.equal((await client.execute("SELECT * FROM jar")).rows.length, 0);
  },
  async "a batch is one transaction"() {
    const broken = client.batch(["INSERT INTO v(x) VALUES (7)", "INSERT INTO nowhere VALUES (1)"], "write");
    await assert.rejects(broken, /no such table: nowhere/);
    const [, counted] = await client.batch(["DELETE FROM v WHERE id > 5", "SELECT count(*) AS n FROM v"], "write");
    assert.equal(counted.rows[0].n, 5);
  },
  async "a transaction over several requests"() {
    const transaction = await client.transaction("write");
    await transaction.execute("INSERT INTO v(x) VALUES ('mine')");
    assert.equal((await client.execute("SELECT count(*) AS n FROM v")).rows[0].n, 5);
    assert.equal((await transaction.execute("SELECT count(*) AS n FROM v")).rows[0].n, 6);
    await transaction.rollback();
    const kept = await client.transaction("write");
    await kept.execute("INSERT INTO v(x) VALUES ('kept')");
    await kept.commit();
    assert.equal((await client.execute("SELECT count(*) AS n FROM v")).rows[0].n, 6);
  },
  async "migrate and executeMultiple"() {
    await client.executeMultiple("CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(p REFERENCES p(id));");
    await client.migrate(["INSERT INTO c VALUES (9)", "DELETE FROM c"]);
    await assert.rejects(client.execute("INSERT INTO c VALUES (9)"), /FOREIGN KEY constraint failed/);
  },
  async "drizzle"() {
    const users = sqliteTable("users", {
      id: integer("id").primaryKey({ autoIncrement: true }),
      name: text("name").notNull().unique(),
      born: integer("born", { mode: "timestamp" }),
    });
    const db = drizzle(client);
    await db.run(sql`CREATE TABLE users(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL UNIQUE, born INTEGER)`);
    const born = new Date(0);
    const [ada] = await db.insert(users).values({ name: "ada", born }).returning();
    assert.deepEqual(ada, { id: 1, name: "ada", born });
    await db.transaction(async (tx) => {
      await tx.insert(users).values([{ name: "bob" }, { name: "eve" }]);
      await tx.update(users).set({ name: "Bob" }).where(eq(users.name, "bob"));
    });
    await assert.rejects(db.insert(users).values({ name: "ada" }));
    assert.deepEqual((await db.select({ name: users.name }).from(users)).map((user) => user.name).sort(), ["Bob", "ada", "eve"]);
  },
  async "kysely"() {
    const db = new Kysely({ dialect: new LibsqlDialect({ url: urls[2], authToken }) });
    await db.schema.createTable("pet").addColumn("id", "integer", (column) => column.primaryKey()).addColumn("name", "text").execute();
    const added = await db.insertInto("pet").values({ name: "rex" }).executeTakeFirstOrThrow();
    assert.equal(added.insertId, 1n);
    await db.transaction().execute((tx) => tx.updateTable("pet").set({ name: "max" }).execute());
    assert.deepEqual(await db.selectFrom("pet").selectAll().execute(), [{ id: 1, name: "max" }]);
    await db.destroy();
  },
  async "nothing is lost when the leader is killed, and the others go on"() {
    const headers = authToken ? { authorization: `Bearer ${authToken}` } : {};
    const leader = await (await fetch(`${scheme}://${servers[0]}/status?key=store.leader.addr`, { headers })).json();
    const other = createClient({ url: urls[servers.findIndex((server) => server !== leader)], authToken });
    await other.execute("CREATE TABLE kept(n INTEGER PRIMARY KEY)");
    const number = execFileSync(cluster, ["id", leader], { encoding: "utf8" }).trim();
    const acknowledged = [];
    let refusals = 0;
    for (let n = 0; acknowledged.length < 300; n++) {
      if (acknowledged.length === 100 && refusals === 0) execFileSync(cluster, ["kill", number]);
      try {
        await other.execute({ sql: "INSERT INTO kept VALUES (?)", args: [n] });
        acknowledged.push(n);
      } catch (error) {
        assert.ok(++refusals < 1000, error);
      }
    }
    const kept = new Set((await other.execute("SELECT n FROM kept")).rows.map((row) => row.n));
    assert.deepEqual(acknowledged.filter((n) => !kept.has(n)), []);
    assert.ok(kept.size <= acknowledged.length + refusals);
    execFileSync(cluster, ["start", number, ...options]);
  },
};
for (const [name, check] of Object.entries(checks)) {
  try {
    await check();
    console.log(`ok - libsql for js over ${transport}: ${name}`);
  } catch (error) {
    console.log(`not ok - libsql for js over ${transport}: ${name}: ${String(error?.stack ?? error).replace(/\s+/g, " ").slice(0, 400)}`);
  }
}
client.close();
// A failed check may leave a WebSocket open.
process.stdout.write("end\n", () => process.exit());
