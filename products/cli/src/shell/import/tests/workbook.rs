//! xlsx workbooks.

use rust_xlsxwriter::{Format, Formula, Workbook, Worksheet, XlsxError};

use super::{check, check_error, read};

/// Returns a workbook whose second sheet, `Data`, is written by `fill`.
fn workbook(fill: impl FnOnce(&mut Worksheet) -> Result<&mut Worksheet, XlsxError>) -> Vec<u8> {
    let mut workbook = Workbook::new();
    workbook.add_worksheet();
    fill(workbook.add_worksheet().set_name("Data").unwrap()).unwrap();
    workbook.save_to_buffer().unwrap()
}

#[test]
fn a_report_is_read_as_it_is_displayed() {
    let format = |code| Format::new().set_num_format(code);
    let file = workbook(|sheet| {
        sheet
            .write(1, 1, "Report")?
            .write_row(3, 1, ["day", "time", "zip", "sum", "paid"])?
            .write_with_format(4, 1, 45306, &format("dd.mm.yyyy"))?
            .write_with_format(5, 1, 45306.75, &format("m/d/yy h:mm"))?
            .write_with_format(4, 2, 0.5, &format("h:mm"))?
            .write_with_format(5, 2, 1.5, &format("[h]:mm"))?
            .write_with_format(4, 3, 1234, &format("00000"))?
            .write(5, 3, "99999")?
            .write(4, 4, Formula::new("1/4").set_result("0.25"))?
            .write(5, 4, Formula::new("1/0").set_result("#DIV/0!"))?
            .write(4, 5, true)
    });
    let expected = "day TEXT, time TEXT, zip TEXT, sum REAL, paid BOOLEAN | '2024-01-15' '12:00:00' '01234' 0.25 1 | \
                    '2024-01-15 18:00:00' '36:00:00' '99999' NULL NULL";
    for (options, note) in [
        ("", "only \"Data\" is imported"),
        ("--sheet data", "the header row is line 4"),
        ("--sheet 2 --skip 3", "#DIV/0! in line 6"),
    ] {
        check(read("f", &file, options, &[]), expected, note);
    }
    check_error(read("f", &file, "--sheet x", &[]), "\"Sheet1\", \"Data\"");
    check_error(
        read("f", &file[..file.len() / 2], "", &[]),
        "cannot read the workbook",
    );
}

#[test]
fn distant_cells_do_not_allocate_the_area_between_them() {
    let corner = |column| workbook(|sheet| sheet.write(0, 0, "a")?.write(1_048_575, column, 1));
    check(read("f", &corner(0), "--sheet 2", &[]), "a INTEGER | 1", "");
    check_error(
        read("f", &corner(16_383), "", &[]),
        "line 1048576: more than 2000 columns",
    );
    let sparse = workbook(|sheet| sheet.write(0, 1999, "a")?.write_column(1, 0, 0..5001));
    check_error(read("f", &sparse, "", &[]), "cells per value");
}

#[test]
fn declared_sizes_are_limited_and_verified() {
    for (size, message) in [(1u32 << 30, "limit of 256 MiB"), (1, "size")] {
        let mut file = workbook(|sheet| sheet.write(0, 0, "a"));
        let entry = file
            .windows(4)
            .position(|bytes| bytes == b"PK\x01\x02")
            .unwrap();
        file[entry + 24..entry + 28].copy_from_slice(&size.to_le_bytes());
        check_error(read("f", &file, "", &[]), message);
    }
}

#[test]
fn masks_keep_the_leading_zeros_of_codes() {
    for (mask, expected) in [
        (r"00000\-0000", "a TEXT | '001234567'"),
        ("000\"-\"00\"-\"0000", "a TEXT | '001234567'"),
        ("[$-407]00000000", "a TEXT | '01234567'"),
        ("00 00", "a TEXT | '1234567'"),
        ("0", "a INTEGER | 1234567"),
        ("00.00", "a INTEGER | 1234567"),
    ] {
        let format = Format::new().set_num_format(mask);
        let file = workbook(|sheet| {
            sheet
                .write(0, 0, "a")?
                .write_with_format(1, 0, 1_234_567, &format)
        });
        check(read("f", &file, "--sheet 2", &[]), expected, "header row");
        check(
            read("f", &file, "--sheet 2", &["a INT"]),
            "a INTEGER | 1234567",
            "",
        );
    }
}

#[test]
fn placeholder_results_of_formulas_are_reported() {
    for (result, note) in [("0", "every formula is 0, first in line 2"), ("4", "")] {
        let formulas = [Formula::new("1-1"), Formula::new("2*2").set_result(result)];
        let file = workbook(|sheet| sheet.write(0, 0, "a")?.write_column(1, 0, formulas));
        check(
            read("f", &file, "--sheet 2", &[]),
            &format!("a INTEGER | 0 | {result}"),
            note,
        );
    }
}
