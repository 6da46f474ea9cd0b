// Selects the view, and asks the node for the state of the cluster every two seconds.

const PERIOD = 2000, PATIENCE = 5000, OLD = 6000;
let toldAt = 0, problem = "";

function route() {
  const { view } = place();
  for (const name of ["cluster", "data", "statements"]) {
    id(`${name}-view`).hidden = name !== view || !told;
    id(`${name}-link`).ariaCurrent = name === view ? "page" : null;
  }
  if (!told) return;
  [verdict, nodes, disks, charts, waits, transactions, statements, care, warnings].forEach(section => section());
  if (view !== "data") return;
  // The largest database may become another one.
  if (place().db == null) history.replaceState(null, "", link({ ...place(), db: currentDatabase() }));
  id("data-link").href = location.hash;
  if (listed.database !== currentDatabase()) {
    running?.abort();
    fill("result");
    loadTables();
  }
  databases();
  openTable();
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
    [told, toldAt, problem] = [fresh, performance.now(), ""];
    route();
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

document.addEventListener("click", async ({ target }) => {
  const pressed = target.closest("[data-do]");
  if (!pressed || pressed.ariaDisabled === "true") return;
  try {
    await actions[pressed.dataset.do](pressed.dataset);
  } catch (error) {
    dialog("That did not work", [failure(error.message)]);
  }
});
document.addEventListener("keydown", event => {
  if (event.key !== "/" || event.target.matches("input, textarea, select") || id("dialog").open) return;
  event.preventDefault();
  if (place().view !== "data") history.pushState(null, "", id("data-link").hash);
  route();
  id("sql").focus();
});
document.addEventListener("visibilitychange", () => { if (!document.hidden) refresh(); });
addEventListener("hashchange", route);
setInterval(age, 1000);
route();
watch();
