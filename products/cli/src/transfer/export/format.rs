//! The choice of an export's format.

use std::path::Path;

use clap::ValueEnum;

use super::writer::TableFormat;
use crate::error::{Error, Result};

/// Extensions of formats that cannot be written. An SQLite file with such a name would mislead its reader.
const UNSUPPORTED: &str = "7z arrow avro br bz2 bzip2 gzip htm html lz4 md numbers ods parquet pdf tar tgz txt xls xlsb xlsm xml xz yaml yml zip zst zstd";

/// The format of an export. The names and aliases are also the file extensions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    #[value(alias = "sqlite3", alias = "db", alias = "db3")]
    Sqlite,
    Sql,
    Csv,
    Spreadsheet,
    #[value(alias = "tab", alias = "tabs")]
    Tsv,
    Json,
    #[value(alias = "ndjson", alias = "jsonlines")]
    Jsonl,
    Xlsx,
}

impl Format {
    /// Returns the format that a file name implies, if any.
    pub(super) fn of(file: &Path) -> Result<Option<Self>> {
        let extension = without_gzip(file).extension().unwrap_or_default();
        let extension = extension.to_string_lossy().to_ascii_lowercase();
        if UNSUPPORTED.split(' ').any(|it| it == extension) {
            return Err(Error::advised(
                format!(
                    "cannot export to {}: .{extension} is not a supported format",
                    file.display()
                ),
                "use .sqlite, .sql, .csv, .tsv, .json, .jsonl or .xlsx, optionally with .gz, or set --format",
            ));
        }
        Ok(Self::from_str(&extension, true).ok())
    }

    /// Returns `None` for the formats that also hold the schema.
    pub(super) fn tabular(self) -> Option<TableFormat> {
        match self {
            Self::Sqlite | Self::Sql => None,
            Self::Csv => Some(TableFormat::Csv),
            Self::Spreadsheet => Some(TableFormat::SpreadsheetCsv),
            Self::Tsv => Some(TableFormat::Tsv),
            Self::Json => Some(TableFormat::Json),
            Self::Jsonl => Some(TableFormat::JsonLines),
            Self::Xlsx => Some(TableFormat::Xlsx),
        }
    }
}

pub(super) fn is_gzip(file: &Path) -> bool {
    file.extension()
        .is_some_and(|it| it.eq_ignore_ascii_case("gz"))
}

/// Returns the name that the file has once it is decompressed.
pub(super) fn without_gzip(file: &Path) -> &Path {
    let stem = file.file_stem().filter(|_| is_gzip(file));
    stem.map_or(file, Path::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_selects_the_format() {
        for (name, format) in [
            ("a.CSV", Some(Some(Format::Csv))),
            ("a.csv/b.ndjson.GZ", Some(Some(Format::Jsonl))),
            ("a.sql.db", Some(Some(Format::Sqlite))),
            ("a.2024-01-01", Some(None)),
            ("a.gz", Some(None)),
            ("a.xls", None),
            ("a.sql.zst", None),
            ("a.sql.gzip", None),
            ("a.tar.gz", None),
        ] {
            assert_eq!(Format::of(Path::new(name)).ok(), format, "{name}");
        }
    }
}
