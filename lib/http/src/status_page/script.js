"use strict";
// What the node tells is shown here and nowhere judged. All of it, names, SQL and messages, may come from anybody: it goes into
// the page as text or as a value of an attribute, by `make` alone.

const PERIOD = 2000, PATIENCE = 5000, OLD = 6000, ROWS = 500, MOST = 64e6;
// A proxy may serve the node under a path prefix: what precedes the page's route, with or without a final slash.
const ROUTE = "PAGE_ROUTE".replace(/\/$/, ""), PATH = location.pathname.replace(/\/+$/, "");
const BASE = location.origin + (PATH.endsWith(ROUTE) ? PATH.slice(0, PATH.length - ROUTE.length) : "");
const id = name => document.getElementById(name);
let told = null, toldAt = 0, problem = "", earlier = new Map(), pointed = null;

// ---- Elements ----

const SVG = new Set(["svg", "line", "circle", "rect", "path"]);

/** An element with these attributes and children. Texts become text. */
function make(name, attributes, ...children) {
  const element = SVG.has(name) ? document.createElementNS("http://www.w3.org/2000/svg", name) : document.createElement(name);
  for (const [key, value] of Object.entries(attributes ?? {}))
    if (value !== false && value != null) element.setAttribute(key, value === true ? "" : value);
  element.append(...children.flat().filter(child => child != null && child !== false));
  return element;
}

/** Makes `live` like `fresh` and changes only what differs, so that the focus, a selection and a title that is read stay. */
function match(live, fresh) {
  if (live.nodeName !== fresh.nodeName || live.dataset?.key !== fresh.dataset?.key) return live.replaceWith(fresh);
  if (live.nodeType === Node.TEXT_NODE) {
    if (live.data !== fresh.data) live.data = fresh.data;
    return;
  }
  for (const { name } of [...live.attributes]) if (!fresh.hasAttribute(name)) live.removeAttribute(name);
  for (const { name, value } of [...fresh.attributes]) if (live.getAttribute(name) !== value) live.setAttribute(name, value);
  const old = [...live.childNodes], now = [...fresh.childNodes];
  now.forEach((child, at) => at < old.length ? match(old[at], child) : live.append(child));
  old.slice(now.length).forEach(child => child.remove());
}

/** Fills a section. */
function fill(name, ...children) {
  const section = id(name), fresh = section.cloneNode(false);
  fresh.append(...children.flat().filter(child => child != null && child !== false));
  match(section, fresh);
}

// ---- Words and numbers ----

const exact = value => value.toLocaleString("en");
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const count = value => value < 10000 ? exact(value) : compact.format(value);
const many = (number, one, more) => `${count(number)} ${number === 1 ? one : more ?? one + "s"}`;

function digits(value) {
  return value >= 100 || Number.isInteger(value) ? exact(Math.round(value)) : value.toLocaleString("en", { maximumSignificantDigits: 2 });
}

function bytes(value) {
  for (const [unit, size] of [["TiB", 2 ** 40], ["GiB", 2 ** 30], ["MiB", 2 ** 20], ["KiB", 1024]]) if (value >= size) return `${digits(value / size)} ${unit}`;
  return `${value} B`;
}

function time(micros) {
  return micros >= 1e6 ? `${digits(micros / 1e6)} s` : micros >= 1000 ? `${digits(micros / 1000)} ms` : `${micros} µs`;
}

function span(seconds) {
  for (const [unit, length] of [["day", 86400], ["hour", 3600], ["minute", 60]])
    if (seconds >= length * (length === 60 ? 2 : 1)) return many(Math.floor(seconds / length), unit);
  return many(Math.floor(seconds), "second");
}

/** A text with the exact value in its title. */
const rounded = (text, full) => make("span", { title: full }, text);
const size = value => rounded(bytes(value), `${exact(value)} bytes`);

/** A text of somebody's in one line: what would break it, or turn the text around it, is shown as what it is. */
function plain(text) {
  const shown = text.replace(/[\u0000-\u001f\u007f-\u009f\u200e\u200f\u2028-\u202e\u2066-\u2069]/g, c =>
    c === "\n" ? "↵" : `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);
  return make("bdi", {}, shown === "" ? "(no name)" : shown);
}

// ---- The cluster ----

function verdict() {
  const [worst, ...others] = told.findings;
  fill("verdict",
    make("h1", { class: worst.level }, worst.text),
    worst.advice && make("p", {}, worst.advice),
    others.length > 0 && make("ul", {}, others.map(({ level, text, advice }) =>
      make("li", { class: level }, make("p", {}, text), advice && make("p", {}, advice)))));
  document.title = `${worst.text} – Ferrolite`;
  icon(worst.level);
}

/** The state in the browser's tab. */
function icon(level) {
  const color = { good: "%232f9e68", warning: "%23d98a1f", bad: "%23d43d31" }[level];
  id("icon").href = `data:image/svg+xml,<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><circle cx="8" cy="8" r="7" fill="${color}"/></svg>`;
}

/** How far a node is, along the way of the log. What is missing is drawn by its order of magnitude. */
function way(node) {
  const at = `${node.lacks == null ? 0 : Math.max(6, 100 - 12 * Math.log10(1 + node.lacks))}%`;
  return make("svg", { class: "way", "aria-hidden": "true" },
    make("line", { x1: "0", x2: "100%", y1: "7", y2: "7" }),
    node.report && make("line", { class: "gone", x1: "0", x2: at, y1: "7", y2: "7" }),
    node.report && make("circle", { cx: at, cy: "7", r: "6" }));
}

function progress(node) {
  const { report, lacks } = node;
  if (!report) return make("small", { class: "bad" }, node.problem);
  if (told.leader === node.id)
    return make("small", {}, `leader for ${span(report.leader_seconds)}, committed up to `, rounded(`entry ${count(report.committed)}`, exact(report.committed)));
  if (told.leader == null) return make("small", {}, "applied up to ", rounded(`entry ${count(report.applied)}`, exact(report.applied)));
  if (lacks === 0) return make("small", {}, "up to date");
  const before = earlier.get(node.id);
  const behind = node.behind_seconds ? `, ${span(node.behind_seconds)}` : "";
  const trend = before == null || before === lacks || lacks < 1000 ? "" : lacks < before ? ", catching up" : ", lag growing";
  return make("small", {}, rounded(`${many(lacks, "entry", "entries")}${behind} behind${trend}`, `${exact(lacks)} entries`));
}

function nodes() {
  const leader = told.nodes.find(node => node.id === told.leader)?.report;
  fill("nodes", make("h2", {}, "Nodes"),
    make("ul", {}, told.nodes.map(node => make("li",
      { class: `node${node.id === told.leader ? " leads" : ""}${node.report ? "" : " away"}${node.is_late ? " late" : ""}`, "data-key": node.id },
      make("div", {}, make("b", {}, `Node ${node.id}`), " ",
        node.id === told.leader ? make("span", { class: "tag" }, "leader") : node.role !== "voter" && make("span", { class: "soft" }, node.role),
        node.id === told.id && told.nodes.length > 1 && make("span", { class: "soft" }, " serving this page"),
        make("small", {}, plain(node.address))),
      make("div", {}, way(node), progress(node)),
      make("div", { class: "end" }, node.version && [
        make("span", {}, node.version), make("small", {}, node.report ? `up for ${span(node.report.up_seconds)}` : "when last seen")])))),
    leader?.leader_changes > 0 && make("p", { class: "soft" }, `The leader changed ${leader.leader_changes === 1 ? "once" : `${leader.leader_changes} times`} in the last hour.`));
}

function disks() {
  const all = told.nodes.filter(node => node.report?.disk);
  const key = (name, text) => make("span", { class: "soft" }, make("span", { class: `key ${name}` }), text);
  fill("disks", make("h2", {}, "Disk space"), all.map(({ id, report: { disk } }) => {
    const part = value => `${100 * Math.min(1, value / Math.max(1, disk.total_bytes))}%`;
    const used = disk.total_bytes - disk.free_bytes, own = disk.database_bytes + disk.log_bytes;
    const isShort = disk.free_bytes < disk.reserve_bytes;
    const limit = part(disk.total_bytes - disk.reserve_bytes);
    return make("div", { class: "disk" },
      make("div", { class: "split" }, make("span", {}, `Node ${id}`),
        make("span", { class: isShort && "bad" }, size(disk.free_bytes), " free of ", size(disk.total_bytes))),
      make("svg", { class: "bar", "aria-hidden": "true" },
        make("rect", { class: "all", width: "100%", height: "10", rx: "2" }),
        make("rect", { class: "other", width: part(used), height: "10" }),
        make("rect", { class: "log", width: part(own), height: "10" }),
        make("rect", { class: "data", width: part(disk.database_bytes), height: "10" }),
        make("line", { x1: limit, x2: limit, y1: "-2", y2: "12" })),
      make("small", {}, "databases ", size(disk.database_bytes), ", log ", size(disk.log_bytes),
        isShort ? ", writes refused" : [", writes refused below ", size(disk.reserve_bytes)]));
  }),
  all.length === 0 ? make("p", { class: "soft" }, "No disk usage reported.")
    : make("p", { class: "keys" }, key("data", "databases"), key("log", "log"), key("other", "other files")));
}

/** Curves over the last minutes. `series` are their names and values, the newest last; a value may be missing. */
function chart(name, title, series, show) {
  const spans = told.load.length, high = scale(Math.max(0, ...series.flatMap(([, values]) => values.map(value => value ?? 0))));
  if (spans < 2) return fill(name, make("h2", {}, title), make("p", { class: "soft" }, "Collecting data …"));
  const at = Math.min(pointed ?? spans - 1, spans - 1), y = value => 100 - 100 * value / high;
  // A value alone is a dot: a line of no length, with round ends.
  const curve = values => values.map((value, x) => value == null ? "" : x && values[x - 1] != null ? `L${x} ${y(value).toFixed(1)}` : `M${x} ${y(value).toFixed(1)}h0`).join("");
  const ago = (spans - 1 - at) * told.load_seconds;
  fill(name, make("h2", {}, title),
    make("figure", { tabindex: "0", "data-spans": spans, "aria-label": `${title}. Use the arrow keys to move through time.` },
      make("figcaption", { class: "keys" }, series.map(([label, values], nth) =>
        make("span", {}, make("span", { class: `line ${["", "second", "third"][nth]}` }), `${label} `, make("b", {}, values[at] == null ? "–" : show(values[at]))))),
      make("span", { class: "top" }, show(high)),
      make("svg", { viewBox: `0 0 ${spans - 1} 100`, preserveAspectRatio: "none", "aria-hidden": "true" },
        [0, 50, 100].map(height => make("line", { class: "grid", x1: 0, x2: spans - 1, y1: height, y2: height })),
        series.map(([, values], nth) => make("path", { class: `curve ${["", "second", "third"][nth]}`, d: curve(values) })).reverse(),
        pointed != null && make("line", { class: "cursor", x1: at, x2: at, y1: 0, y2: 100 })),
      make("small", { class: "ends" }, make("span", {}, `${span(spans * told.load_seconds)} ago`),
        pointed != null && make("span", {}, ago ? `shown: ${span(ago)} ago` : "shown: now"), make("span", {}, "now"))));
}

/** The next round number, for the top of a chart. */
function scale(most) {
  const unit = 10 ** Math.floor(Math.log10(Math.max(most, 1)));
  return unit * [1, 2, 5, 10].find(factor => factor * unit >= most);
}

function charts() {
  const rate = name => told.load.map(span => span[name] / told.load_seconds);
  const times = name => told.load.map(span => span.write_times?.[name]);
  const errors = rate("errors");
  chart("load", "Statements per second", [["reads", rate("reads")], ["writes", rate("writes")], ["errors", errors]], value => count(+digits(value).replace(/,/g, "")));
  chart("times", "Write latency", [["p50", times("median_micros")], ["p99", times("p99_micros")]], time);
}

function waits() {
  const leader = told.nodes.find(node => node.id === told.leader)?.report;
  const cell = (value, slow) => make("td", { class: `number${value > slow ? " warning" : ""}` },
    value == null ? "–" : rounded(time(value), `${exact(value)} µs`));
  fill("waits", make("h2", {}, "Disk and network latency"), make("table", {},
    make("thead", {}, make("tr", {}, make("th", {}, ""), make("th", { class: "number" }, "log sync p50"),
      make("th", { class: "number" }, "log sync p99"), make("th", { class: "number" }, "round trip to the leader"))),
    make("tbody", {}, told.nodes.map(({ id, report }) => make("tr", {}, make("td", {}, `Node ${id}`),
      cell(report?.syncs?.median_micros, 20000), cell(report?.syncs?.p99_micros, 100000),
      id === told.leader ? make("td", { class: "number soft" }, "leader") : cell(leader?.round_trips.find(trip => trip.to === id)?.micros, 50000))))));
}

function transactions() {
  const all = told.nodes.flatMap(node => (node.report?.transactions ?? []).map(open => ({ ...open, node: node.id })));
  all.sort((a, b) => b.waiting - a.waiting || b.seconds - a.seconds);
  fill("transactions", make("h2", {}, "Long-running transactions"),
    all.length === 0 && make("p", { class: "soft" }, "No long-running transactions."),
    make("ul", {}, all.map(open => make("li", { class: "open", "data-key": `${open.node}/${open.id}` },
      make("div", {}, make("span", { class: "sql" }, open.sql || "(no statement yet)"),
        make("small", {}, make("br"), plain(open.client), " on ", plain(open.database), `, node ${open.node}`)),
      make("div", {}, `open for ${span(open.seconds)}`, make("small", { class: open.waiting > 0 && "warning" }, make("br"),
        open.waiting > 0 ? `blocking ${many(open.waiting, "writer")}` : open.writes ? "holds the write lock" : "read-only")),
      told.may_end ? make("button", { "data-end": JSON.stringify(open) }, "Roll back …") : make("span")))));
}

function statements() {
  const figure = (value, label, level) => make("div", { class: "number" }, value, make("small", { class: level }, label));
  fill("statements", make("h2", {}, "Statements by total time"),
    told.statements.length === 0 ? make("p", { class: "soft" }, "No statements recorded.")
      : make("ul", { tabindex: "0", "aria-label": "Statements by total time" }, told.statements.map(it => {
        const mean = total => Math.round(total / Math.max(1, it.calls));
        return make("li", { class: "statement", "data-key": `${it.id}/${it.database}` },
          make("div", {}, make("span", { class: "sql" }, plain(it.sql)), make("small", {}, plain(it.database), `, ID ${it.id}`)),
          figure(make("b", {}, time(it.total_micros)), "total"),
          figure(rounded(many(it.calls, "call"), exact(it.calls)), it.errors > 0 && `${count(it.errors)} failed`, "bad"),
          figure(`${time(mean(it.total_micros))} mean`, `${time(it.max_micros)} max`),
          figure(make("span", { class: it.scans && "warning" }, it.scans ? "full scan" : "no scan"), it.rows_read > 0 && `${many(mean(it.rows_read), "row")} read per call`));
      })));
}

function care() {
  const reports = told.nodes.filter(node => node.report);
  const backups = reports.map(node => node.report.backup_seconds).filter(ago => ago != null);
  const certificates = reports.filter(node => node.report.certificate_seconds != null).sort((a, b) => a.report.certificate_seconds - b.report.certificate_seconds);
  const sum = name => reports.reduce((all, node) => all + node.report[name], 0), damaged = sum("damaged_pages");
  const first = certificates[0]?.report.certificate_seconds;
  const lag = told.backup.behind_seconds > 0 ? `${span(told.backup.behind_seconds)} behind` : null;
  const continuous = { unknown: "Not reported by a leader", none: "Not configured", running: lag ?? "Up to date", stopped: lag ? `Stopped, ${lag}` : "Stopped" };
  const line = (name, text, level) => make("tr", {}, make("th", { scope: "row" }, name), make("td", { class: level }, text));
  fill("care", make("h2", {}, "Backups, certificates and integrity"), make("table", {}, make("tbody", {},
    line("Continuous backup", continuous[told.backup.state], told.backup.state === "stopped" && "warning"),
    line("Last full copy", backups.length === 0 ? "None since the nodes started" : `${span(Math.min(...backups))} ago`),
    line("Certificates", first == null ? "None: connections are not encrypted" : first <= 0 ? `Expired on node ${certificates[0].id}`
      : `${span(first)} left, on node ${certificates[0].id}`, first == null ? null : first <= 0 ? "bad" : first < 14 * 86400 && "warning"),
    line("Corrupt pages", damaged === 0 ? "None found" : `${count(damaged)} found, ${count(sum("repaired_pages"))} repaired`, damaged > sum("repaired_pages") && "bad"))));
}

function warnings() {
  // What several nodes say is said once.
  const all = new Map();
  for (const { id, report } of told.nodes)
    for (const { seconds_ago, text, advice } of report?.warnings ?? []) {
      const same = all.get(text) ?? { seconds_ago, text, advice, nodes: new Set() };
      same.seconds_ago = Math.min(same.seconds_ago, seconds_ago);
      all.set(text, same).get(text).nodes.add(id);
    }
  const newest = [...all.values()].sort((a, b) => a.seconds_ago - b.seconds_ago).slice(0, 8);
  fill("warnings", make("h2", {}, "Recent warnings"),
    newest.length === 0 && make("p", { class: "soft" }, told.may_end ? "No warnings." : "Only administrators can see warnings."),
    make("ul", {}, newest.map(({ nodes, seconds_ago, text, advice }) => make("li", {},
      make("p", {}, plain(text)), advice && make("p", { class: "soft" }, advice),
      make("small", {}, `${span(seconds_ago)} ago, on ${nodes.size === 1 ? "node" : "nodes"} ${[...nodes].sort((a, b) => a - b).join(", ")}`)))));
}

// ---- Databases ----

// A name with a line break stands in no field: the one that was clicked is kept besides.
let opened = null, chosen = null, tables = [], wanted = "";

function databases() {
  const found = told.databases.filter(({ name }) => name.toLowerCase().includes(wanted.toLowerCase()));
  const filter = told.databases.length > 12 && make("input", { id: "wanted", type: "search", placeholder: `Search ${count(told.databases.length)} databases`, "aria-label": "Find a database" });
  fill("databases", make("h2", {}, "Databases"), filter,
    told.databases.length === 0 && make("p", { class: "soft" }, told.may_end ? "No databases yet. The first write creates one." : "You have no read permission on any database."),
    make("ul", { class: "names" }, found.map(({ name, bytes }) => make("li", { "data-key": name },
      make("button", { "data-open": name, "aria-expanded": String(opened === name) }, plain(name), make("span", { class: "soft" }, size(bytes))),
      opened === name && make("ul", {}, tables.map(({ table, kind, sql, note }) => make("li", {}, note
        ? make("small", { class: "soft" }, note)
        : make("button", { "data-table": table, title: sql }, plain(table), kind !== "table" && make("span", { class: "soft" }, kind)))))))),
    found.length === 0 && told.databases.length > 0 && make("p", { class: "soft" }, "No matching databases."),
    told.database_count > told.databases.length && make("p", { class: "soft" }, `Showing the largest ${count(told.databases.length)} of ${count(told.database_count)}.`));
  match(id("names"), make("datalist", { id: "names" }, told.databases.map(({ name }) => make("option", { value: name }))));
}

function choose(name) {
  chosen = name;
  id("database").value = name;
}

async function open(name) {
  if (opened === name) { opened = null; return databases(); }
  opened = name;
  choose(name);
  tables = [{ note: "…" }];
  databases();
  let found;
  try {
    const { values = [], error } = await run(name, "SELECT name, type, sql FROM sqlite_schema WHERE type IN ('table', 'view') ORDER BY name", "query", "none");
    found = error ? [{ note: error }] : values.map(([table, kind, sql]) => ({ table, kind: /^CREATE VIRTUAL /i.test(sql) ? "virtual" : kind, sql }));
  } catch (failure) {
    found = [{ note: failure.message }];
  }
  if (opened !== name) return;
  tables = found.length ? found : [{ note: "No tables." }];
  databases();
}

// ---- Queries ----

let running = null;

/** Runs SQL, and returns the result with no more than so many rows. */
async function run(database, sql, way, level, signal) {
  // Browsers take a path of dots for a way up, in percent signs as well.
  const isDots = /^\.\.?$/.test(database);
  const path = isDots ? "" : `/${encodeURIComponent(database)}`;
  const response = await fetch(`${BASE}${path}/db/${way}?blob_array&timings&timeout=5s&level=${level}`, {
    method: "POST", signal, body: JSON.stringify([sql]),
    headers: { "Content-Type": "application/json", ...isDots && { "X-Namespace": database } },
  });
  if (response.status === 401) throw Error("Permission denied for this database.");
  if (!response.ok) throw Error(await response.text() || `The node returned HTTP status ${response.status}.`);
  const { answer, isCut } = await read(response, way === "query");
  const result = answer.results[0] ?? {};
  return { ...result, error: answer.error ?? result.error, isCut };
}

/** Reads an answer. Of a query it stops after enough rows: a table may be larger than the browser's memory. */
async function read(response, mayStop) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let text = "", at = 0, depth = 0, isQuoted = false, rows = 0;
  for (let part; !(part = await reader.read()).done;) {
    text += part.value;
    for (; at < text.length; at++) {
      const c = text[at];
      if (isQuoted) { if (c === "\\") at++; else isQuoted = c !== '"'; }
      else if (c === '"') isQuoted = true;
      else if (c === "[" || c === "{") depth++;
      else if (c === "]" || c === "}") {
        // {"results":[{"values":[[ is five deep: here a row ends.
        if (--depth === 4 && ++rows > ROWS && mayStop) {
          reader.cancel();
          return { answer: parse(`${text.slice(0, at + 1)}]}]}`), isCut: true };
        }
      }
    }
    if (text.length > MOST) { reader.cancel(); throw Error("The response is too large to display."); }
  }
  return { answer: parse(text), isCut: rows > ROWS };
}

/** JSON whose whole numbers stay exact where JavaScript has none that large. */
function parse(text) {
  return JSON.parse(text, (_, value, context) =>
    typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d+$/.test(context?.source) ? BigInt(context.source) : value);
}

function value(value) {
  if (value === null) return make("td", { class: "none" }, "NULL");
  if (Array.isArray(value)) {
    const hex = value.slice(0, 64).map(byte => byte.toString(16).padStart(2, "0")).join("");
    return make("td", { title: `${exact(value.length)} bytes` }, `x'${hex}${value.length > 64 ? "…" : ""}'`);
  }
  const text = String(value);
  return make("td", { class: typeof value !== "string" ? "number" : null, title: text.length > 40 ? text.slice(0, 5000) : null }, text.slice(0, 1000));
}

async function ask(way = "query") {
  const sql = id("sql").value, database = chosen ?? (id("database").value || "default");
  if (sql.trim() === "") return id("sql").focus();
  running?.abort();
  const mine = running = new AbortController();
  id("run").textContent = "Stop";
  fill("result", make("p", { class: "soft" }, "Running …"));
  const begun = performance.now(), isOld = told?.leader == null && way === "query";
  try {
    const result = await run(database, sql, way, isOld ? "none" : "weak", mine.signal);
    const took = time(Math.round(1000 * (performance.now() - begun)));
    if (result.error === "attempt to change database via query operation")
      fill("result", make("p", {}, "This statement modifies ", plain(database), ". It has not run yet."),
        make("p", { class: "row" }, make("button", { class: "main", "data-run": "request" }, "Confirm and run")));
    else if (result.error) fill("result", make("p", { class: "problem" }, result.error));
    else if (!result.columns) fill("result", make("p", { class: "good" }, `Done in ${took}. ${many(result.rows_affected ?? 0, "row")} changed.`));
    else {
      const rows = (result.values ?? []).slice(0, ROWS);
      fill("result", make("p", { class: "soft" }, result.isCut ? `The first ${ROWS} rows` : many(rows.length, "row"), ` in ${took}`,
        isOld && `, read from node ${told?.id} and possibly stale: there is no leader`),
      make("div", { class: "scroll", tabindex: "0" }, make("table", {},
        make("thead", {}, make("tr", {}, result.columns.map((name, at) => make("th", { class: /^(number|bigint)$/.test(typeof rows[0]?.[at]) && "number" }, plain(name))))),
        make("tbody", {}, rows.map(row => make("tr", {}, row.map(value)))))));
    }
  } catch (failure) {
    if (running === mine) fill("result", make("p", { class: "problem" }, failure.name === "AbortError" ? "Stopped." : failure.message));
  }
  if (running !== mine) return;
  running = null;
  id("run").textContent = "Run";
}

// ---- What is asked of the node, every two seconds ----

function show() {
  id("cluster").hidden = false;
  [verdict, nodes, disks, charts, waits, transactions, statements, care, warnings, databases].forEach(section => section());
}

/** How old this is. A page that nobody looks at asks nothing, and is old when somebody does. */
function age() {
  const old = performance.now() - toldAt;
  document.body.classList.toggle("old", told != null && old > OLD);
  const from = told ? `Node ${told.id}` : "The node";
  id("age").textContent = told && old <= OLD ? `${from}, live` : told ? `${span(old / 1000)} old: ${problem || `${from} is not responding`}` : problem || "Loading …";
  if (told && old > OLD) icon("bad");
}

async function refresh() {
  try {
    const response = await fetch(`${BASE}/overview`, { signal: AbortSignal.timeout(PATIENCE) });
    if (!response.ok) throw Error(response.status === 401 ? "you are not logged in" : `the node returned HTTP status ${response.status}`);
    const fresh = await response.json();
    earlier = new Map(told?.nodes.map(node => [node.id, node.lacks]));
    if (!told && fresh.databases.length > 0 && !fresh.databases.some(({ name }) => name === id("database").value)) choose(fresh.databases[0].name);
    [told, toldAt, problem] = [fresh, performance.now(), ""];
    show();
  } catch (failure) {
    problem = ["TypeError", "TimeoutError"].includes(failure.name) ? "" : failure.message;
    if (!told) problem ||= "The node is not responding";
  }
  age();
}

async function watch() {
  for (;;) {
    if (!document.hidden) await refresh();
    await new Promise(next => setTimeout(next, PERIOD));
  }
}

// ---- What people do ----

let ending = null;

document.addEventListener("click", ({ target }) => {
  const button = target.closest("button");
  if (!button) return;
  if (button.dataset.open != null) open(button.dataset.open);
  else if (button.dataset.run) ask(button.dataset.run);
  else if (button.dataset.table != null) {
    id("sql").value = `SELECT * FROM "${button.dataset.table.replaceAll('"', '""')}" LIMIT 100`;
    choose(opened);
    ask();
  } else if (button.dataset.end) {
    ending = JSON.parse(button.dataset.end);
    fill("ending-what", make("p", { class: "sql" }, ending.sql), make("p", {}, plain(ending.client), " has kept this transaction open for ", span(ending.seconds), "."));
    id("ending").showModal();
  }
});
id("ending-no").addEventListener("click", () => id("ending").close());
id("ending-yes").addEventListener("click", async () => {
  const { node, id: transaction, sql } = ending;
  const response = await fetch(`${BASE}/overview/end`, { method: "POST", body: JSON.stringify({ node, transaction }) }).catch(failure => failure);
  if (response.ok || response.status === 404) {
    id("ending").close();
    return refresh();
  }
  fill("ending-what", make("p", { class: "sql" }, sql), make("p", { class: "problem" },
    response.status === 401 ? "You do not have permission to roll back this transaction." : response.text ? await response.text() : "The node is not responding."));
});
id("ask").addEventListener("submit", event => { event.preventDefault(); running ? running.abort() : ask(); });
id("database").addEventListener("input", () => { chosen = null; });
id("databases").addEventListener("input", ({ target }) => { wanted = target.value; databases(); });
document.addEventListener("keydown", event => {
  const isTyping = event.target.matches("input, textarea");
  const figure = event.target.closest?.("figure"), step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && event.target === id("sql")) ask();
  else if (event.key === "/" && !isTyping && !id("ending").open) { event.preventDefault(); id("sql").focus(); }
  else if (figure && step) point(Math.max(0, (pointed ?? +figure.dataset.spans - 1) + step), +figure.dataset.spans);
  else if (figure && event.key === "Escape") point(null);
});

/** Shows the values of one span, in both charts. */
function point(at, spans) {
  pointed = at == null ? null : Math.min(at, spans - 1);
  charts();
}
document.addEventListener("pointermove", ({ target, clientX }) => {
  const figure = target.closest?.("figure"), box = figure?.querySelector("svg").getBoundingClientRect();
  if (figure) point(Math.max(0, Math.round((clientX - box.left) / box.width * (figure.dataset.spans - 1))), +figure.dataset.spans);
  else if (pointed != null && !document.activeElement.closest("figure")) point(null);
});
document.addEventListener("visibilitychange", () => { if (!document.hidden) refresh(); });
setInterval(age, 1000);
watch();
