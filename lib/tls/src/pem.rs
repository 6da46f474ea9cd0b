//! PEM files as editors and other systems save them.

/// Returns PEM text as UTF-8 without byte order marks and indentation, which would make a parser skip a section silently. DER
/// is returned unchanged.
#[must_use]
pub fn normalize_pem(bytes: &[u8]) -> Vec<u8> {
    // A DER certificate or revocation list is a sequence whose length has the long form, or is followed by another sequence.
    if matches!(bytes, [0x30, 0x81..=0x84, ..] | [0x30, _, 0x30, ..]) {
        return bytes.to_vec();
    }
    // PEM is ASCII, so dropping undecodable bytes also recovers the UTF-16 that PowerShell's `>>` appends to a UTF-8 file.
    let text = ferrolite_text::decode_lossy(bytes)
        .replace([char::REPLACEMENT_CHARACTER, '\u{feff}'], "")
        // Files that were concatenated without a final line break.
        .replace("----------BEGIN", "-----\n-----BEGIN");
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let text: String = lines.flat_map(|line| [line, "\n"]).collect();
    // A file of undecodable bytes must not pass for an empty one.
    match text.is_empty() && ferrolite_text::decode(bytes).is_err() {
        true => bytes.to_vec(),
        false => text.into_bytes(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEM: &str = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";

    #[test]
    fn no_section_of_a_bundle_is_lost() {
        let windows = format!("\u{feff}{}", PEM.replace('\n', "\r\n"));
        let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bundle in [
            windows.repeat(2).into_bytes(),
            utf16.repeat(2),
            [PEM.as_bytes(), &utf16].concat(),
            PEM.trim_end().repeat(2).into_bytes(),
            PEM.repeat(2).replace('\n', " \n\t").into_bytes(),
        ] {
            assert_eq!(normalize_pem(&bundle), PEM.repeat(2).as_bytes());
        }
    }

    #[test]
    fn binary_files_are_unchanged() {
        for bytes in [&b"\x30\x82\x01\r\n\0"[..], &[0; 9]] {
            assert_eq!(normalize_pem(bytes), bytes);
        }
    }
}
