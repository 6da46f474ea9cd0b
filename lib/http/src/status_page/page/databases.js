// The list of databases and tables, and what applies to a whole database.

let listed = { database: null, tables: [], message: null }, wanted = "";

const currentDatabase = () => place().db ?? told?.databases[0]?.name ?? "default";

function databases() {
  const database = currentDatabase(), all = told?.databases ?? [];
  const matches = all.filter(({ name }) => name.toLowerCase().includes(wanted.toLowerCase()));
  const found = matches.some(({ name }) => name === database) ? matches : [{ name: database }, ...matches];
  const tables = () => make("ul", {}, listed.message && make("li", {}, make("small", {}, listed.message)), listed.tables.map(({ name, kind }) =>
    make("li", { "data-key": name }, make("a", { href: link({ view: "data", db: database, table: name }), "aria-current": place().table === name && "true" },
      plain(name), kind !== "table" && make("span", { class: "soft" }, kind)))));
  fill("names", found.map(({ name, bytes }) => make("li", { "data-key": name },
    make("a", { href: link({ view: "data", db: name }), class: name === database && "opened" }, plain(name), bytes != null && make("span", { class: "soft" }, size(bytes))),
    name === database && tables())));
  fill("more-names", told?.database_count > all.length && note(`The largest ${count(all.length)} of ${count(told.database_count)}. Enter opens any name.`));
  fill("query-database", plain(database));
}

async function loadTables() {
  const database = currentDatabase();
  const mine = listed = { database, tables: listed.database === database ? listed.tables : [], message: null };
  try {
    const [{ values }] = await rqlite(database, "query", ["SELECT name, type, sql FROM sqlite_schema WHERE type IN ('table', 'view') ORDER BY name"]);
    const all = values.map(([name, kind, sql]) => ({ name, kind: /^CREATE VIRTUAL /i.test(sql) ? "virtual" : kind }));
    const owners = new Set(all.filter(it => it.kind === "virtual").map(it => it.name));
    const isShadow = name => owners.has(name.match(/^(.*)_(config|content|data|docsize|idx|node|parent|rowid|segdir|segments|stat)$/s)?.[1]);
    mine.tables = all.filter(({ name }) => !isShadow(name));
    mine.message = all.length === 0 && "No tables.";
  } catch (error) {
    mine.message = error.message;
  }
  databases();
}

actions.download = async () => {
  const database = currentDatabase();
  if (!isDots(database)) return download(`${database}.db`, address(database, "/db/backup"));
  save("database.db", await (await request(database, "/db/backup", { method: "GET" })).blob());
};

actions.upload = () => dialog("Upload a database", [
  make("label", { for: "upload-file" }, "SQLite file"), make("input", { id: "upload-file", type: "file", required: true }),
  make("label", { for: "upload-name" }, "Database"), make("input", { id: "upload-name", required: true, value: currentDatabase() }),
], "Continue", async () => {
  const [file] = id("upload-file").files, database = id("upload-name").value;
  // The same route would run any other file as SQL.
  if (await file.slice(0, 16).text() !== "SQLite format 3\0") throw Error("This is not an SQLite file. ferrolite import also reads dumps, CSV and JSON.");
  dialog("Replace the database?", [
    make("p", {}, "Everything in ", make("b", {}, plain(database)), " is replaced by ", plain(file.name), ` (${bytes(file.size)}). Its clients are disconnected.`),
  ], "Upload and replace", async () => {
    const response = await request(database, "/db/load", { body: file, headers: { "Content-Type": "application/octet-stream" } });
    const { error, results } = JSON.parse(await response.text() || "{}");
    if (error ?? results?.[0]?.error) throw Error(error ?? results[0].error);
    [listed.database, table] = [null, null];
    go({ view: "data", db: database });
    refresh();
  }, true);
  return false;
});

actions.connect = () => {
  const database = currentDatabase(), servers = (told?.nodes.map(node => node.address) ?? [location.host]).join(",");
  const word = text => /^[\w.:,[\]-]+$/.test(text) && !/[[\]]/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
  const forms = {
    "Python and sqlx": `ferrolite://${servers}/${encodeURIComponent(database)}`,
    "libSQL and rqlite clients": `${address(database, "")}/`,
    "Shell": `ferrolite shell --servers ${word(servers)} --database=${word(database)}`,
  };
  dialog("Connect", [
    ...Object.entries(forms).flatMap(([name, value], at) => [make("label", { for: `form-${at}` }, name),
      make("p", { class: "joined" }, make("input", { id: `form-${at}`, readonly: true, value }), button("copy", "Copy", { "data-field": `form-${at}` }))]),
    make("p", { class: "soft row", id: "copied", role: "status" }, "Add your login and certificate, if the cluster needs them."),
  ]);
};

actions.copy = async ({ field }) => {
  id(field).select();
  // Only a page with TLS or on this machine has the clipboard's API.
  const isCopied = await navigator.clipboard?.writeText(id(field).value).then(() => true, () => false) || document.execCommand("copy");
  id("copied").textContent = isCopied ? "Copied." : "Press Ctrl+C to copy.";
};

id("wanted").addEventListener("input", ({ target }) => { wanted = target.value; databases(); });
id("find").addEventListener("submit", event => {
  event.preventDefault();
  if (wanted) go({ view: "data", db: wanted });
});
