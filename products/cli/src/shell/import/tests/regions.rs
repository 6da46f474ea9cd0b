//! Files in which the table is only a part, as loggers, banks and agencies write them.

use super::{check, check_error, read};

const HEADER: &str = "day,site,temp,rain\n";
const ROWS: &str = "2026-03-01,Weir,9.5,1\n2026-03-02,Weir,33.25,2\n2026-03-03,Mill,12.5,4\n";
/// The same table with a word as its first field.
const NAMED_HEADER: &str = "site,day,temp,rain\n";
const NAMED_ROWS: &str = "Weir,2026-03-01,9.5,1\nFord,2026-03-02,33.25,2\nMill,2026-03-03,12.5,4\n";

/// Asserts that `text` has the same table as `plain`, and that a note reports the difference.
#[track_caller]
fn check_same(text: &str, plain: &str, options: &str) {
    let (expected, expected_rows) = read("f.csv", plain.as_bytes(), "", &[]).unwrap();
    let types = expected.types();
    for existing in [vec![], Vec::from_iter(types.split(", "))] {
        for text in [
            text.to_owned(),
            text.replace(',', ";").replace('\n', "\r\n"),
        ] {
            let (plan, rows) = read("f.csv", text.as_bytes(), options, &existing).expect(&text);
            let notes = plan.notes.join("\n");
            assert_eq!(
                (plan.types(), &rows),
                (types.clone(), &expected_rows),
                "{text}{notes}"
            );
            assert!(!notes.contains("warning"), "{text}{notes}");
            assert!(
                notes.contains("skipped") || !options.is_empty(),
                "{text}{notes}"
            );
        }
    }
}

#[test]
fn lines_around_the_table_are_skipped() {
    let logger = "\"TOA5\",\"Weir\",\"CR1000\",\"1\",\"Std\",\"CPU:a\",\"2\",\"Daily\"\n";
    let units = "\"TS\",\"\",\"Deg C\",\"mm\"\n\"\",\"\",\"Max\",\"Tot\"\n";
    for (above, below, end) in [
        ("", units, ""),
        ("", ",,°C,\n", ""),
        ("", "(date),(text),(K),1\n", ""),
        ("", "20d,15s,14n,14n\n", ""),
        ("", "---,---,---,---\n", ""),
        ("", "Opening balance,,,5\n", ""),
        (logger, "", ""),
        (logger, units, "END OF DATA\n"),
        ("TOA5,Weir,1234,Daily\n", units, ""),
        (
            "SONDE EXPORT\n\nCREATED:,2026-03-04\n\n,MEAN:,18.2,2.3\n,SERIAL:,B42,B43\n",
            "",
            "",
        ),
        (
            "Model,X1\nSerial,7\nOwner,Ann\nPlace,Weir\nMode,fast\nZone,UTC\n",
            "",
            "",
        ),
        ("", "", "Total,,55.25,7\n"),
        ("", "", ",,55.25,7\n"),
        (
            "",
            "",
            ",,,\nMin,,9.5,1\nMax,,33.25,4\nAverage,,18.4,2.3\n,,,\n",
        ),
        (
            "",
            "",
            "\nLegend:\nE,estimated\nM,missing,see,the,notes,below\n\n",
        ),
        ("", "", "Closing balance,,,12\n3 records\n"),
        ("", "", "Source: Water Board,,,\n"),
    ] {
        let plain = format!("{HEADER}{ROWS}");
        let file = format!("{above}{HEADER}{below}{ROWS}{end}");
        check_same(&file, &plain, "");
        if end.is_empty() || end.starts_with("END") {
            check_same(&file.repeat(3), &format!("{plain}{ROWS}{ROWS}"), "");
        }
    }
    for (below, end) in [
        (",ISO,degC,mm\n", ""),
        ("name,date,°C,mm\n", ""),
        ("", "Total,,55.25,7\n"),
        ("", "Grand total,,18.4,7\n"),
        ("", "End of report\n"),
        ("", "\nPrepared by,Ann\n"),
        ("", "* provisional values,,,\n"),
    ] {
        let file = format!("{NAMED_HEADER}{below}{NAMED_ROWS}{end}");
        check_same(&file, &format!("{NAMED_HEADER}{NAMED_ROWS}"), "");
    }
}

#[test]
fn a_wide_title_is_skipped_above_an_unnamed_index() {
    let table = ",site,temp\n0,Weir,9.5\n1,Ford,33.25\n2,Mill,12.5\n";
    for title in [
        "TOA5,Weir,CR1000,1,Std\n",
        "Report,Weir,1234\n",
        "Report,Weir,Daily\n\n",
    ] {
        let (plan, rows) = read("f.csv", format!("{title}{table}").as_bytes(), "", &[]).unwrap();
        let (expected, expected_rows) = read("f.csv", table.as_bytes(), "", &[]).unwrap();
        assert_eq!(
            (plan.types(), rows),
            (expected.types(), expected_rows),
            "{title}"
        );
    }
}

#[test]
fn lines_between_rows_are_skipped_if_they_cannot_be_data() {
    for (header, rows, between) in [
        (HEADER, ROWS, "Subtotal,,55.25,7\n"),
        (HEADER, ROWS, "Logger restarted\n"),
        (HEADER, ROWS, "\u{feff}\"day\",site,temp,rain\n"),
        (NAMED_HEADER, NAMED_ROWS, "Subtotal,,55.25,7\n"),
        ("name,city\n", "Ann,Leeds\nBob,York\n", "name,city\n"),
    ] {
        // This reaches beyond the sample.
        let file = header.to_owned() + &format!("{rows}{between}").repeat(400);
        check_same(&file, &(header.to_owned() + &rows.repeat(400)), "");
        let notes = read("f.csv", file.as_bytes(), "", &[]).unwrap().0.notes;
        assert!(
            notes.len() < 8 && notes.concat().contains("395 more lines"),
            "{notes:?}"
        );
    }
}

#[test]
fn unusual_rows_stay() {
    for (text, note) in [
        (
            "firm,sales\nShell,380\nBP,240\nTotal,218\n",
            "--skip-last 1",
        ),
        ("a,b,c\nx,1,2.5\ny,2,3.25\nz,,5.75\n", "--skip-last 1"),
        (
            "name,a,b\nAnn,absent,absent\nBob,1,2\nCy,3,4\nDi,5,6\n",
            "--skip-after-header 1",
        ),
        (
            "state,a,b\nOhio,(D),(D)\nIowa,1,2\nUtah,3,4\n",
            "--skip-after-header 1",
        ),
        ("word\nx\nword\ny\n", "copy of the header row"),
        ("name,n\nAnn,1\nBob,2\nMax,3\n", ""),
        (
            "land,a,b\nChad,,\nPeru,1,2\nMali,3,4\nUnited States of America,,\n",
            "",
        ),
        ("film,year\nUp,2009\nHer,2013\nAlien: Romulus,\n", ""),
        (
            "day,payee,sum\nPending,Shop,7.5\n2026-03-01,Rent,9\n2026-03-02,Bar,1\n",
            "--skip-after-header 1",
        ),
        (
            "day,a,b\n2026-03-01,ERR,OFF\n2026-03-02,1,2\n2026-03-03,3,4\n2026-03-04\n",
            "",
        ),
        ("id,a,b\n1,2,3\n4,5,6\n7,8,9\nA10,,\n", ""),
        ("age,n\n1,5\n2,6\n3,7\nunknown,9\n", ""),
        ("a,b\n1,\n2,x\n3,\n", ""),
        ("a\n1\n2\n3\n", ""),
        ("k,v\na,5 kg\nb,1\nc,2\nd,3\ne,w/o\n", ""),
        ("name,n\n\nAnn,1\n\nBob,2\n\nCy,\n", ""),
        ("2026-02-27,CARD,7.80,SHOP\n", "looks like data"),
    ] {
        let (plan, rows) = read("f.csv", text.as_bytes(), "", &[]).unwrap();
        let lines = text.lines().filter(|it| !it.is_empty()).count();
        assert_eq!(rows.len(), (lines - 1).max(1), "{text}{:?}", plan.notes);
        assert!(plan.notes.concat().contains(note), "{text}{:?}", plan.notes);
    }
}

#[test]
fn options_place_the_edges() {
    let plain = format!("{HEADER}{ROWS}");
    let row = "2026-01-01,Old,1.5,1\n";
    let file = format!("{HEADER}{row}{row}{ROWS}\n{row}\n{row}\n");
    check_same(&file, &plain, "--skip-after-header 2 --skip-last 2");
    let file = format!("{HEADER}TS,,degC,mm\n{ROWS}{HEADER}{ROWS}Total,,1,2\n");
    for (options, rows) in [
        ("", 6),
        ("--skip 0", 6),
        ("--skip-after-header 0", 7),
        ("--skip-last 0", 7),
        ("--skip-last 99", 0),
        ("--keep-all-rows", 9),
        ("--keep-all-rows --skip-last 1", 8),
    ] {
        assert_eq!(
            read("f.csv", file.as_bytes(), options, &[]).unwrap().0.rows,
            rows,
            "{options}"
        );
    }
    let json = br#"[["a","b"],["s","degC"],[1,2],[3,4],["Total",6]]"#;
    assert_eq!(read("f.json", json, "", &[]).unwrap().0.rows, 4);
}

#[test]
fn a_second_table_is_refused_with_options_that_work() {
    let (first, second) = (
        format!("{HEADER}{ROWS}"),
        "date,place,wind,sun\n2026-03-01,Weir,3,4\n2026-03-02,Mill,5,6\n",
    );
    let file = format!("{first}\n{second}");
    check_error(
        read("f.csv", file.as_bytes(), "", &[]),
        "--skip-last 3 to import the table above it, --skip 5 for",
    );
    check_same(&file, &first, "--skip-last 3");
    check_same(&file, second, "--skip 5");
}

#[test]
fn a_wide_title_does_not_hide_the_separator() {
    let file = format!("TOA5,Weir,1,2,3,4\n{HEADER}{ROWS}").replace(',', ", ");
    assert_eq!(read("f.csv", file.as_bytes(), "", &[]).unwrap().0.rows, 3);
}

#[test]
fn localized_totals_are_recognized() {
    let file = "Text;Betrag\nMiete;-1.200,50\nLohn;2.000,00\nSumme;799,50\n";
    let expected = "Text TEXT, Betrag REAL | 'Miete' -1200.5 | 'Lohn' 2000.0";
    check(
        read("f.csv", file.as_bytes(), "--decimal ,", &[]),
        expected,
        "skipped line 4",
    );
}

#[test]
fn the_hint_shows_a_word_that_tells_encodings_apart() {
    for (first, later) in [
        ("Kraków", "Łódź"),
        ("Kraków", "Gdańsk"),
        ("Pécs", "Győr"),
        ("Písek", "Plzeň"),
    ] {
        let text = format!(
            "n;town\n1;{first}\n{}3;{later}\n",
            "2;Brno\n".repeat(50_000)
        );
        let (bytes, ..) = encoding_rs::WINDOWS_1250.encode(&text);
        let hint = format!("{first:?} and {later:?}, use --encoding windows-1250");
        check_error(read("f.csv", &bytes, "", &[]), &hint);
    }
}
