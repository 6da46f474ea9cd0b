// The rows of a table. A page starts after the last key of the previous one, so its time does not depend on its position.

const PAGE_ROWS = 50, SHOWN_BYTES = 1024;
const OPERATORS = { "=": "=", "≠": "IS NOT", "<": "<", "≤": "<=", ">": ">", "≥": ">=", "contains": null, "is NULL": "IS NULL", "is not NULL": "IS NOT NULL" };

/** The table that is shown: its place, its definition, the start of each visited page, and the current rows. */
let table = null;

async function describe(database, name) {
  const text = literal({ type: "text", text: name });
  const [kinds, columns, indexes] = (await rqlite(database, "query", [
    `SELECT s.type, s.sql, l.wr FROM sqlite_schema s, pragma_table_list(${text}) l WHERE s.name = ${text} AND s.type IN ('table', 'view')`,
    `SELECT name, type, "notnull", dflt_value, pk, hidden FROM pragma_table_xinfo(${text}) WHERE hidden <> 1`,
    `SELECT l.name, l."unique", l.partial, (SELECT group_concat(coalesce(name, '(expression)'), ', ') FROM pragma_index_info(l.name)) FROM pragma_index_list(${text}) l`,
  ])).map(it => it.values);
  if (kinds.length === 0) throw Error("There is no such table.");
  const [[kind, sql, lacksRowid]] = kinds;
  const all = columns.map(([name, type, isRequired, initial, key, hidden]) => ({ name, type, isRequired, initial, key, isGenerated: hidden > 1 }));
  const rowid = ["rowid", "_rowid_", "oid"].find(alias => all.every(it => it.name.toLowerCase() !== alias));
  const primary = all.filter(it => it.key).sort((a, b) => Number(a.key - b.key)).map(it => quoted(it.name));
  const key = kind === "view" || /^CREATE VIRTUAL /i.test(sql) ? [] : lacksRowid ? primary : rowid ? [rowid] : [];
  const isRowid = !lacksRowid && primary.length === 1 && /^integer$/i.test(all.find(it => it.key).type) && !indexes.some(([index]) => index.startsWith("sqlite_autoindex_"));
  return { sql, columns: all, indexes, key: isRowid ? primary : key };
}

function condition({ columns, column, operator, value = "" }) {
  const filtered = columns.find(it => it.name === column), name = quoted(column ?? ""), text = literal({ type: "text", text: value });
  if (!filtered || !Object.hasOwn(OPERATORS, operator)) return null;
  if (operator === "contains") return `instr(lower(${name}), lower(${text})) > 0`;
  if (operator.endsWith("NULL")) return `${name} ${OPERATORS[operator]}`;
  if (!/^-?\d+(\.\d+)?$/.test(value) || /char|clob|text/i.test(filtered.type)) return `${name} ${OPERATORS[operator]} ${text}`;
  return operator === "=" ? `${name} IN (${value}, ${text})` : `${name} ${OPERATORS[operator]} ${value}`;
}

/** The columns that order the rows completely, if the table has a key. */
function order({ columns, key, sort }) {
  return [...new Set([...columns.filter(it => it.name === sort).map(it => quoted(it.name)), ...key])];
}

function select(shown, results, ...further) {
  const conditions = [condition(shown), ...further].filter(Boolean), terms = order(shown).map(it => shown.descending ? `${it} DESC` : it);
  return `SELECT ${results} FROM ${quoted(shown.table)}${conditions.length ? ` WHERE ${conditions.join(" AND ")}` : ""}${terms.length ? ` ORDER BY ${terms.join(", ")}` : ""}`;
}

/** The ranges that follow a row, in order. An index can find each one. NULL sorts first. */
function ranges(names, values, isDescending) {
  return names.flatMap((name, at) => {
    const equal = names.slice(0, at).map((other, nth) => `${other} ${values[nth].type === "null" ? "IS" : "="} ${literal(values[nth])}`), value = literal(values[at]);
    const after = values[at].type === "null" ? isDescending ? [] : [`${name} IS NOT NULL`] : isDescending ? [`${name} IS NULL`, `${name} < ${value}`] : [`${name} > ${value}`];
    return after.map(last => [...equal, last].join(" AND "));
  }).reverse();
}

async function readPage(shown, signal) {
  const { columns, key, starts } = shown, names = key.length ? order(shown) : [], start = starts.at(-1), rows = [];
  const results = [...columns.map(it => encoded(quoted(it.name), SHOWN_BYTES)), ...names.map(it => encoded(it))].join(", ");
  for (const range of key.length && start ? ranges(names, start, shown.descending) : [null]) {
    const limit = `LIMIT ${PAGE_ROWS + 1 - rows.length} OFFSET ${key.length ? 0 : starts.length * PAGE_ROWS}`;
    rows.push(...(await rqlite(shown.db, "query", [`${select(shown, results, range)} ${limit}`], signal))[0].values);
    if (rows.length > PAGE_ROWS) break;
  }
  return rows.map(row => {
    const position = row.slice(columns.length).map(it => decoded(it, Infinity));
    const where = key.map(it => `${it} = ${literal(position[names.indexOf(it)])}`).join(" AND ");
    return { values: row.slice(0, columns.length).map(it => decoded(it, SHOWN_BYTES)), position, where };
  });
}

async function loadPage() {
  const shown = table;
  shown.loading?.abort();
  const { signal } = shown.loading = new AbortController();
  id("table").ariaBusy = "true";
  try {
    Object.assign(shown, shown.columns ? {} : await describe(shown.db, shown.table));
    Object.assign(shown, { rows: await readPage(shown, signal), error: null });
  } catch (error) {
    Object.assign(shown, { rows: [], error: error.message });
  }
  if (signal.aborted || table !== shown) return;
  id("table").ariaBusy = "false";
  showTable();
}

function openTable() {
  const { table: name, sort, descending, column, operator, value } = place();
  const state = { view: "data", db: currentDatabase(), table: name, sort, descending, column, operator, value };
  if (table?.link === link(state)) return;
  table?.loading?.abort();
  if (table?.table !== name || table?.db !== state.db) id("table").replaceChildren(name == null ? "" : note("Loading …"));
  table = name == null ? null : { ...state, state, link: link(state), starts: [] };
  if (table) loadPage();
}

function structure({ columns, indexes, sql }) {
  const heads = (...names) => names.map(name => make("th", {}, name)), row = (...cells) => make("tr", {}, cells.map(it => make("td", {}, it)));
  const properties = it => [it.key && "primary key", it.isRequired && "not null", it.isGenerated && "generated"].filter(Boolean).join(", ");
  return make("details", { open: id("table").querySelector("details")?.open },
    make("summary", {}, `${many(columns.length, "column")}, ${many(indexes.length, "index", "indexes")}`),
    grid("Columns", heads("Column", "Type", "Default", "Properties"), columns.map(it => row(plain(it.name), it.type, it.initial ?? "", properties(it)))),
    indexes.length > 0 && grid("Indexes", heads("Index", "Columns", "Properties"), indexes.map(([name, isUnique, isPartial, names]) =>
      row(plain(name), names, [isUnique && "unique", isPartial && "partial"].filter(Boolean).join(", ")))),
    make("p", { class: "sql" }, sql));
}

function showTable() {
  const { columns, key, rows, starts, error } = table, title = make("h2", {}, plain(table.table));
  if (!columns) return fill("table", title, failure(error));
  const options = (names, chosen) => names.map(name => make("option", { value: name, selected: name === chosen }, name));
  const head = ({ name }, at) => make("th", { class: rows[0] && isNumber(rows[0].values[at]) && "number", "aria-sort": table.sort === name && (table.descending ? "descending" : "ascending") },
    button("sort", plain(name), { "data-column": name }));
  const first = starts.length * PAGE_ROWS, shown = rows.slice(0, PAGE_ROWS);
  fill("table", title, structure(table),
    make("form", { id: "filter", class: "row", "data-key": link({ ...table.state, sort: null, descending: null }) },
      make("select", { name: "column", "aria-label": "Column to filter" }, options(columns.map(it => it.name), table.column)),
      make("select", { name: "operator", "aria-label": "Comparison" }, options(Object.keys(OPERATORS), table.operator)),
      make("input", { name: "value", "aria-label": "Value", value: table.value, autocomplete: "off" }),
      make("button", {}, "Filter"), condition(table) && button("unfilter", "Clear")),
    error ? failure(error) : grid("Rows", [key.length > 0 && make("th", {}, make("span", { class: "unseen" }, "Edit")), ...columns.map(head)],
      shown.map(({ values }, at) => make("tr", {}, key.length > 0 && make("td", {}, button("edit", "Edit", { "data-row": at, "aria-label": `Edit row ${first + at + 1}` })), values.map(cell)))),
    make("p", { class: "row" },
      button("previous", "Previous", { "aria-disabled": starts.length === 0 && "true" }), button("next", "Next", { "aria-disabled": rows.length <= PAGE_ROWS && "true" }),
      make("span", { class: "soft grows", role: "status" }, shown.length ? `Rows ${exact(first + 1)} to ${exact(first + shown.length)}` : "No rows",
        isLeaderless() && ", possibly stale: there is no leader"),
      exportButtons(table.db, select(table, "*"), table.table)));
}

actions.sort = ({ column }) => go({ ...table.state, sort: column, descending: table.sort === column && !table.descending ? "1" : null });
actions.unfilter = () => go({ ...table.state, column: null, operator: null, value: null });
actions.next = () => id("table").ariaBusy !== "true" && table.starts.push(table.rows[PAGE_ROWS - 1].position) && loadPage();
actions.previous = () => table.starts.pop() && loadPage();
id("table").addEventListener("submit", event => {
  event.preventDefault();
  const { column, operator, value } = event.target.elements;
  go({ ...table.state, column: column.value, operator: operator.value, value: value.value });
});
