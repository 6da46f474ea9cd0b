//! The HTML report: one self-contained file with plots. It has no scripts or external resources and is also well-formed
//! XML.

use jiff::Timestamp;

use super::RunSettings;
use super::measure::{Outcome, Tally};
use super::phase::Phase;
use super::plot::{self, Scale, Series};
use super::report::{clients, each, latencies, latency, rate};

const STYLE: &str = "
:root{color-scheme:light dark;--ink:#1b1f24;--faint:#6a737d;--grid:#d8dee4;--paper:#fff;
--s0:#0072b2;--s1:#d55e00;--s2:#009e73;--s3:#cc79a7;--s4:#e69f00;--s5:#56b4e9}
@media(prefers-color-scheme:dark){:root{--ink:#e6edf3;--faint:#9aa4af;--grid:#343b44;--paper:#0f1318;
--s0:#4fa8e0;--s1:#ff8a3d;--s2:#2fc79a;--s3:#e39ac4;--s4:#f2b83c;--s5:#8ed0f7}}
body{font:15px/1.5 system-ui,sans-serif;color:var(--ink);background:var(--paper);max-width:1360px;margin:2em auto;padding:0 1.5em}
h1{font-size:1.6em}h2{font-size:1.2em;margin:2em 0 .3em}
p,dl{max-width:60em}.faint,small{color:var(--faint)}
dl{display:grid;grid-template-columns:max-content 1fr;gap:.1em 1.2em}dt{color:var(--faint)}dd{margin:0}
.wide{overflow-x:auto}table{border-collapse:collapse;font-variant-numeric:tabular-nums}
th,td{padding:.25em .8em;text-align:right;border-bottom:1px solid var(--grid);white-space:nowrap}
th:first-child,td:first-child{text-align:left}th{color:var(--faint);font-weight:600}
.plots{display:flex;flex-wrap:wrap;gap:1em 2em}figure{margin:0;flex:1 1 480px;max-width:660px}
figcaption{font-weight:600}.keys{display:flex;flex-wrap:wrap;gap:0 1.2em}
.key i{display:inline-block;width:1.4em;height:3px;vertical-align:middle;margin-right:.4em}
svg{width:100%;height:auto;display:block}svg text{font:12px system-ui,sans-serif;fill:var(--faint)}
text.x{text-anchor:middle}text.y{text-anchor:end}.grid{stroke:var(--grid);stroke-width:1}
polyline{fill:none;stroke-width:2;stroke-linejoin:round}
.bad{color:var(--s1);font-weight:600}
";

/// Renders the whole page.
pub fn page(setting: &RunSettings, outcomes: &[Outcome], interrupted: bool) -> String {
    let mut page = String::from(
        "<!DOCTYPE html>\n<html lang=\"en\" xmlns=\"http://www.w3.org/1999/xhtml\">\n<head>\n",
    );
    page.push_str("<meta charset=\"utf-8\"/>\n<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"/>\n");
    page.push_str("<title>ferrolite bench</title>\n<style>");
    page.push_str(STYLE);
    for number in 0..plot::COLOURS {
        page += &format!(
            "polyline.s{number}{{stroke:var(--s{number})}}.key i.s{number}{{background:var(--s{number})}}\n"
        );
    }
    page.push_str("</style>\n</head>\n<body>\n<h1>ferrolite bench</h1>\n");
    if interrupted {
        page.push_str("<p class=\"bad\">The run was interrupted: the last phase is incomplete, and later phases did not run.</p>\n");
    }
    settings(&mut page, setting);
    table(&mut page, outcomes);
    let mut shown: Vec<Phase> = Vec::new();
    for outcome in outcomes {
        if !shown.contains(&outcome.phase) {
            shown.push(outcome.phase);
            let same = |other: &&Outcome| other.phase == outcome.phase;
            phase(
                &mut page,
                outcome.phase,
                outcomes.iter().filter(same).collect(),
            );
        }
    }
    page.push_str(
        "<h2>Method</h2>\n<p>The benchmark is a closed loop: each client has its own connection and starts an \
         operation when the previous one has completed. Latency runs from the first attempt to success and includes \
         retries and backoff. Operations in progress at the end of a phase count as unfinished, and their elapsed \
         time is included in the latencies. An open-loop workload would queue requests and see higher latencies.</p>\n</body>\n</html>\n",
    );
    page
}

/// Escapes text for HTML. Control characters, which XML forbids, become question marks.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\u{fffe}' | '\u{ffff}' => escaped.push('?'),
            control if control.is_control() => escaped.push('?'),
            other => escaped.push(other),
        }
    }
    escaped
}

fn settings(page: &mut String, setting: &RunSettings) {
    let facts = [
        ("Started", utc(setting.begun_unix_s)),
        ("Servers", setting.servers.join(", ")),
        ("Initial leader", setting.leader.clone()),
        ("Database", setting.database.clone()),
        (
            "Phase duration",
            format!("{} s", setting.duration.as_secs_f64()),
        ),
        ("Rows to read and load", rate(setting.rows as f64)),
        (
            "Text size per row",
            format!("{} bytes", setting.value_bytes),
        ),
        ("Seed", setting.seed.to_string()),
        (
            "Retry backoff",
            format!(
                "{} ms, doubled each time, at most {} ms",
                setting.backoff.first.as_millis(),
                setting.backoff.longest.as_millis()
            ),
        ),
        (
            "Generated by",
            concat!("ferrolite ", env!("CARGO_PKG_VERSION")).to_owned(),
        ),
    ];
    page.push_str("<dl>\n");
    for (name, value) in facts {
        *page += &format!("<dt>{name}</dt><dd>{}</dd>\n", escape(&value));
    }
    page.push_str("</dl>\n");
}

fn table(page: &mut String, outcomes: &[Outcome]) {
    page.push_str("<h2>Results</h2>\n<div class=\"wide\"><table>\n<thead><tr>");
    for column in [
        "phase",
        "clients",
        "ops/s",
        "rows/s",
        "p50 ms",
        "p99 ms",
        "p99.9 ms",
        "max ms",
        "retries",
        "errors",
        "unfinished",
    ] {
        *page += &format!("<th>{column}</th>");
    }
    page.push_str("</tr></thead>\n<tbody>\n");
    for (outcome, tally) in each(outcomes) {
        let class = if tally.errors > 0 {
            " class=\"bad\""
        } else {
            ""
        };
        *page += &format!(
            "<tr><td>{}</td><td>{}</td><td>{}</td><td>{}</td><td>{}</td><td>{}</td><td{class}>{}</td><td>{}</td></tr>\n",
            outcome.phase.label(tally.operation),
            outcome.clients,
            rate(outcome.per_second(tally.completed)),
            rate(outcome.per_second(tally.rows)),
            latencies(tally).join("</td><td>"),
            tally.retries,
            tally.errors,
            tally.unfinished,
        );
    }
    page.push_str("</tbody>\n</table></div>\n");
}

fn phase(page: &mut String, phase: Phase, outcomes: Vec<&Outcome>) {
    *page += &format!("<h2>{}</h2>\n", phase.title());
    for outcome in &outcomes {
        for message in &outcome.messages {
            *page += &format!(
                "<p class=\"bad\">{}: {}</p>\n",
                clients(outcome.clients),
                escape(message)
            );
        }
    }
    let of = |outcome: &Outcome, tally: &Tally| match phase.operations() {
        [_] => clients(outcome.clients),
        _ => format!("{}, {}", tally.operation.name(), clients(outcome.clients)),
    };
    let (mut latencies, mut rates) = (Vec::new(), Vec::new());
    for outcome in outcomes {
        for tally in &outcome.tallies {
            let (name, points) = (of(outcome, tally), tally.distribution());
            let p50 = latency(tally.quantile_ms(0.5));
            latencies.push((Series { name, points }, format!("p50 {p50} ms")));
        }
        let name = clients(outcome.clients);
        let interval_s = outcome.interval.as_secs_f64();
        let middles = (0u32..).map(|nth| (f64::from(nth) + 0.5) * interval_s);
        let points = middles.zip(outcome.throughput()).collect();
        let completed = outcome.tallies.iter().map(|tally| tally.completed).sum();
        let mean = rate(outcome.per_second(completed));
        rates.push((Series { name, points }, format!("mean {mean}")));
    }
    page.push_str("<div class=\"plots\">\n");
    figure(
        page,
        "Latency distribution",
        (Scale::Percentiles, "percentile"),
        (Scale::Logarithmic, "latency"),
        latencies,
    );
    figure(
        page,
        "Throughput over time",
        (Scale::Linear, "seconds since the start of the phase"),
        (Scale::Linear, "operations per second"),
        rates,
    );
    page.push_str("</div>\n");
}

/// Appends a plot. Each series comes with a remark for the legend.
fn figure(
    page: &mut String,
    caption: &str,
    x: (Scale, &str),
    y: (Scale, &str),
    series: Vec<(Series, String)>,
) {
    let mut keys = String::new();
    for (number, (Series { name, .. }, remark)) in series.iter().enumerate() {
        keys += &plot::key(number, &format!("{name} <small>({remark})</small>"));
    }
    let series: Vec<Series> = series.into_iter().map(|(series, _)| series).collect();
    *page += &format!(
        "<figure>\n<figcaption>{caption}</figcaption>\n<div class=\"keys\">{keys}</div>\n{}</figure>\n",
        plot::plot(caption, x, y, &series)
    );
}

/// Formats a Unix time as `2026-01-31 12:34:56 UTC`.
fn utc(unix_s: u64) -> String {
    let seconds = i64::try_from(unix_s).unwrap_or(i64::MAX);
    let time = Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX);
    time.strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::super::report::tests::example;
    use super::*;

    /// The page is well-formed: all elements are closed, all text is escaped, and all plots are present.
    #[test]
    fn the_page_is_well_formed() {
        let (mut setting, outcomes) = example();
        setting.database.push_str("\u{1}\u{7f}");
        let page = page(&setting, &outcomes, true);
        let options = roxmltree::ParsingOptions {
            allow_dtd: true,
            ..roxmltree::ParsingOptions::default()
        };
        let document =
            roxmltree::Document::parse_with_options(&page, options).expect("well-formed");
        let count = |name: &str| {
            document
                .descendants()
                .filter(|node| node.has_tag_name(("http://www.w3.org/1999/xhtml", name)))
                .count()
        };
        assert_eq!((count("h2"), count("figure"), count("tr")), (4, 4, 5));
        let svg = ("http://www.w3.org/2000/svg", "polyline");
        let lines: Vec<_> = document
            .descendants()
            .filter(|node| node.has_tag_name(svg))
            .collect();
        // Insert: two client counts in both plots. Mixed: two operations in one plot and their sum in the other.
        assert_eq!(lines.len(), 4 + 3);
        for line in lines {
            let points = line.attribute("points").unwrap();
            assert!(points.split(' ').count() >= 10, "{points}");
        }
        let texts = document.descendants().filter_map(|node| node.text());
        assert!(texts.into_iter().any(|text| text == "<a> & \"b\"??"));
        for elsewhere in ["<script", "src=", "<link", "url("] {
            assert!(!page.contains(elsewhere), "{elsewhere}");
        }
    }

    /// Dates are correct around leap days.
    #[test]
    fn dates_are_right() {
        for (unix_s, expected) in [
            (0, "1970-01-01 00:00:00 UTC"),
            (951_782_399, "2000-02-28 23:59:59 UTC"),
            (951_782_400, "2000-02-29 00:00:00 UTC"),
            (1_709_251_199, "2024-02-29 23:59:59 UTC"),
            (4_107_542_400, "2100-03-01 00:00:00 UTC"),
        ] {
            assert_eq!(utc(unix_s), expected);
        }
    }
}
