// Checks of a server through drizzle-kit, unmodified from npm: `push` and `migrate` follow a series of schema changes, and keep the rows.
//
//     node drizzle-kit.mjs SERVERS
//
// Prints as checks.py does. Its packages are found from the folder that it is in.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { createClient } from "@libsql/client/http";

const here = dirname(fileURLToPath(import.meta.url));
const server = process.argv[2].split(",")[1];

const author = {
  id: `integer().primaryKey({ autoIncrement: true })`,
  name: `text().notNull()`,
};
const first = {
  id: `integer().primaryKey()`,
  title: `text().notNull()`,
  year: `text()`,
  stock: `integer().default(1)`,
  writer: `integer()`,
  note: `text()`,
};
const added = { ...first, pages: `integer().default(100)` };
const changed = { ...added, title: `text()`, year: `integer()`, stock: `integer().notNull().default(2)`, pages: `integer().default(200)` };
const { note, ...rest } = changed;
const renamed = { ...rest, remark: note };
const { remark: _, ...dropped } = renamed;
const linked = { ...dropped, writer: `integer().references(() => author.id, { onDelete: "cascade" })` };
// `push` writes ALTER COLUMN for this default even if it is unchanged. It cannot add an index in the same run, as on libSQL.
const visit = 'export const visit = sqliteTable("visit", { at: text().default(sql`CURRENT_TIMESTAMP`) });';
const indexed = `(t) => [index("by_year").on(t.year)]`;

const columns = (table) => Object.entries(table).map(([name, type]) => `${name}: ${type}`).join(", ");
const schema = (book, extra = "() => []") => `
  import { sql } from "drizzle-orm";
  import { index, integer, sqliteTable, text } from "drizzle-orm/sqlite-core";
  export const author = sqliteTable("author", { ${columns(author)} });
  export const book = sqliteTable("book", { ${columns(book)} }, ${extra});
  export const line = sqliteTable("line", { n: integer(), twice: integer().generatedAlwaysAs(sql\`n * 2\`, { mode: "stored" }) });`;

// Each step has a name, a schema, and a check of the database. `rows` runs a statement.
const steps = [
  ["creates tables", schema(first), async (rows) => {
    await rows("INSERT INTO author(name) VALUES ('Ann')");
    await rows("INSERT INTO book(title, year, writer, note) VALUES ('Sea', '1999', 1, 'old')");
    await rows("INSERT INTO line VALUES (4)");
    assert.deepEqual(await rows("SELECT hidden FROM pragma_table_xinfo('line')"), [[0], [3]]);
  }],
  ["adds a column and an index", schema(added, indexed), async (rows) => {
    assert.deepEqual(await rows("SELECT title, pages FROM book INDEXED BY by_year WHERE year = '1999'"), [["Sea", 100]]);
  }],
  ["changes a type, defaults and nullability", schema(changed, indexed), async (rows) => {
    await rows("INSERT INTO book(year, writer) VALUES ('2001', 1)");
    await assert.rejects(rows("INSERT INTO book(stock) VALUES (NULL)"), /NOT NULL constraint failed/);
    assert.deepEqual(await rows("SELECT title, year, stock, pages FROM book"), [["Sea", 1999, 1, 100], [null, 2001, 2, 200]]);
  }],
  ["renames a column", schema(renamed, indexed), async (rows) => {
    assert.deepEqual(await rows("SELECT remark FROM book"), [["old"], [null]]);
  }],
  ["drops a column, and adds a foreign key and a table", schema(linked, indexed) + visit, async (rows) => {
    await assert.rejects(rows("SELECT remark FROM book"), /no such column/);
    await assert.rejects(rows("INSERT INTO book(writer) VALUES (9)"), /FOREIGN KEY constraint failed/);
    await rows("INSERT INTO visit DEFAULT VALUES");
  }],
  ["keeps the rows of an unchanged schema", schema(linked, indexed) + visit, async (rows) => {
    assert.deepEqual(await rows("SELECT name, year, twice FROM book JOIN author ON author.id = writer, line"), [["Ann", 1999, 8], ["Ann", 2001, 8]]);
    assert.deepEqual(await rows("SELECT count(at) FROM visit"), [[1]]);
    assert.deepEqual(await rows("PRAGMA integrity_check"), [["ok"]]);
  }],
];

// drizzle-kit asks on a terminal whether a column is new or renamed. The second choice is the rename.
const TERMINAL = `
  process.stdin.isTTY = process.stdout.isTTY = true;
  process.stdin.setRawMode = () => {};
  process.stdout.columns = 200;`;

async function kit(folder, ...words) {
  const program = join(here, "node_modules/drizzle-kit/bin.cjs");
  const running = promisify(execFile)(process.execPath, ["-r", "./terminal.cjs", program, ...words], { cwd: folder, timeout: 60_000 });
  let isAnswered = false;
  running.child.stdout.on("data", (text) => {
    if (!isAnswered && text.includes("renamed from another column")) {
      isAnswered = true;
      running.child.stdin.end("\x1b[B\r");
    }
  });
  const { stdout, stderr } = await running;
  // It also exits with 0 after some errors.
  const [error] = (stdout + stderr).match(/.*error.*/i) ?? [];
  assert.equal(error, undefined);
}

async function follow(mode, commands) {
  const folder = mkdtempSync(join(here, "drizzle-"));
  const url = `http://${server}/drizzle-${mode}/`;
  const client = createClient({ url });
  const rows = async (sql) => (await client.execute(sql)).rows.map((row) => Array.from(row));
  const config = { dialect: "turso", schema: "./schema.mjs", out: "./migrations", dbCredentials: { url } };
  writeFileSync(join(folder, "drizzle.config.json"), JSON.stringify(config));
  writeFileSync(join(folder, "terminal.cjs"), TERMINAL);
  for (const [name, text, check] of steps) {
    try {
      writeFileSync(join(folder, "schema.mjs"), text);
      for (const command of commands) await kit(folder, ...command);
      await check(rows);
      console.log(`ok - drizzle-kit ${mode}: ${name}`);
    } catch (error) {
      const details = `${error?.message} ${error?.stdout ?? ""}`;
      console.log(`not ok - drizzle-kit ${mode}: ${name}: ${details.replace(/\s+/g, " ").slice(0, 800)}`);
    }
  }
  client.close();
  rmSync(folder, { recursive: true });
}

await Promise.all([follow("push", [["push", "--force"]]), follow("migrate", [["generate"], ["migrate"]])]);
console.log("end");
