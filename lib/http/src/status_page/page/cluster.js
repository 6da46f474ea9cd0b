// The views of the cluster and of its statements. The node has judged what they show.

let told = null, earlier = new Map(), pointed = null;

function verdict() {
  const [worst, ...others] = told.findings;
  fill("verdict",
    make("h1", { class: worst.level }, worst.text),
    worst.advice && make("p", {}, worst.advice),
    others.length > 0 && make("ul", {}, others.map(({ level, text, advice }) =>
      make("li", { class: level }, make("p", {}, text), advice && make("p", {}, advice)))));
  document.title = `${worst.text} – Ferrolite`;
  id("health").className = `dot ${worst.level}`;
  id("health").title = worst.text;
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
    leader?.leader_changes > 0 && make("p", { class: "soft" }, `Apart from planned transfers, the leader changed ${leader.leader_changes === 1 ? "once" : `${leader.leader_changes} times`} in the last hour.`));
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
      told.may_end ? button("end", "Roll back …", { "data-open": JSON.stringify(open) }) : make("span")))));
}

function statements() {
  const figure = (value, label, level) => make("div", { class: "number" }, value, make("small", { class: level }, label));
  fill("top-statements", make("h2", {}, "Statements by total time"),
    told.statements.length === 0 ? make("p", { class: "soft" }, "No statements recorded.")
      : make("ul", {}, told.statements.map(it => {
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
    line("Last copy of any database", backups.length === 0 ? "None since the nodes started" : `${span(Math.min(...backups))} ago`),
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

actions.end = data => {
  const { node, id: transaction, sql, client, seconds } = JSON.parse(data.open);
  dialog("Roll back this transaction?", [
    make("p", { class: "sql" }, sql), make("p", {}, plain(client), " has kept this transaction open for ", span(seconds), "."),
    make("p", {}, "Its changes are discarded, and its client receives an error."),
  ], "Roll back", async () => {
    const response = await fetch(`${BASE}/overview/end`, { method: "POST", body: JSON.stringify({ node, transaction }) });
    if (response.status === 401) throw Error("You do not have permission to roll back this transaction.");
    if (!response.ok && response.status !== 404) throw Error(await response.text());
    refresh();
  }, true);
};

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
document.addEventListener("keydown", event => {
  const figure = event.target.closest?.("figure"), step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  if (figure && step) point(Math.max(0, (pointed ?? +figure.dataset.spans - 1) + step), +figure.dataset.spans);
  else if (figure && event.key === "Escape") point(null);
});
