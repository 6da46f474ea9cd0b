// The query field, its results and plans, and its history, which stays in this browser.

const SHOWN_ROWS = 500, HISTORY = `ferrolite-queries:${BASE}`, HISTORY_LENGTH = 100;
let running = null;

function pastQueries() {
  try {
    return JSON.parse(localStorage.getItem(HISTORY)) ?? [];
  } catch {
    return [];
  }
}

/** Storage may be full or forbidden, which only loses the history. */
function keepQueries(all) {
  try {
    localStorage.setItem(HISTORY, JSON.stringify(all.slice(0, HISTORY_LENGTH)));
  } catch {}
}

function showRows({ columns, rows, isCut }, took, buttons) {
  return [
    grid("Result", columns.map((name, at) => make("th", { class: rows[0] && isNumber(rows[0][at]) && "number" }, plain(name))), rows.map(row => make("tr", {}, row.map(cell)))),
    make("p", { class: "row" }, make("span", { class: "soft grows" }, isCut ? `The first ${SHOWN_ROWS} rows` : many(rows.length, "row"), ` in ${took()}`,
      isLeaderless() && `, read from node ${told.id} and possibly stale: there is no leader`), buttons),
  ];
}

/** Shows what `work` returns. It receives a signal that stops it, and a function that tells the time so far. */
async function perform(work) {
  running?.abort();
  const mine = running = new AbortController(), begun = performance.now();
  id("run").textContent = "Stop";
  fill("result", note("Running …"));
  const shown = await work(mine.signal, () => time(Math.round(1000 * (performance.now() - begun))))
    .catch(error => failure(error.name === "AbortError" ? "Stopped." : error.message));
  if (running !== mine) return;
  running = null;
  id("run").textContent = "Run";
  fill("result", shown);
}

function ask() {
  const sql = id("sql").value, database = currentDatabase();
  if (sql.trim() === "") return id("sql").focus();
  keepQueries([{ database, sql }, ...pastQueries().filter(it => it.sql !== sql || it.database !== database)].filter(it => it.sql.length < 20000));
  perform(async (signal, took) => {
    try {
      return showRows(await query(database, sql, SHOWN_ROWS, signal), took, exportButtons(database, sql, "result"));
    } catch (error) {
      if (!error.isWrite) throw error;
      return [make("p", {}, "This statement may modify ", make("b", {}, plain(database)), ". It has not run yet."), make("p", { class: "sql" }, sql),
        button("write", "Confirm and run", { class: "main", "data-what": JSON.stringify({ database, sql }) })];
    }
  });
}

actions.write = ({ what }) => perform(async (signal, took) => {
  const { database, sql } = JSON.parse(what);
  const [result = {}] = await rqlite(database, "request", [sql], signal).catch(error => {
    throw ["AbortError", "TypeError"].includes(error.name) ? Error("No response arrived. The statement may or may not have taken effect.") : error;
  });
  loadTables();
  if (table) Object.assign(table, { columns: null }), loadPage();
  // For a schema change, the API repeats the count of an earlier write.
  const changed = /^\s*(insert|update|delete|replace|with)\b/i.test(sql) ? ` ${many(Number(result.rows_affected ?? 0), "row")} changed.` : "";
  return result.columns ? showRows(ofResult(result, SHOWN_ROWS), took) : make("p", { class: "good" }, `Done in ${took()}.${changed}`);
});

actions.plan = () => perform(async signal => {
  const { rows } = await query(currentDatabase(), `EXPLAIN QUERY PLAN ${id("sql").value}`, Infinity, signal), depths = new Map();
  const lines = rows.map(([step, parent, , detail]) => {
    const depth = (depths.get(parent.text) ?? -1) + 1;
    depths.set(step.text, depth);
    return "  ".repeat(depth) + detail.text;
  });
  return make("p", { class: "sql plan" }, lines.join("\n") || "This statement has no plan.");
});

actions.history = () => dialog("History", [
  pastQueries().length === 0 && note("No queries yet."),
  make("ul", { class: "past" }, pastQueries().map(({ database, sql }) => make("li", {},
    button("recall", [make("code", {}, plain(sql.slice(0, 300))), make("small", {}, plain(database))], { "data-what": JSON.stringify({ database, sql }) })))),
], pastQueries().length > 0 ? "Clear the history" : null, () => keepQueries([]), true);

actions.recall = ({ what }) => {
  const { database, sql } = JSON.parse(what);
  id("dialog").close();
  if (database !== currentDatabase()) go({ view: "data", db: database });
  id("sql").value = sql;
  id("sql").focus();
};

id("ask").addEventListener("submit", event => { event.preventDefault(); running ? running.abort() : ask(); });
id("sql").addEventListener("keydown", event => { if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) ask(); });
