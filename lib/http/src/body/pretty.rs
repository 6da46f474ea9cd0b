//! Streaming JSON pretty-printer.

/// Indents JSON that arrives in chunks.
#[derive(Debug, Default)]
pub(crate) struct Indenter {
    depth: usize,
    in_text: bool,
    is_escaped: bool,
    /// An object or array was just opened, and may turn out to be empty.
    is_open: bool,
}

impl Indenter {
    /// Indents the next chunk.
    pub(crate) fn indent(&mut self, json: &str) -> String {
        let mut out = String::with_capacity(json.len() * 2);
        for c in json.chars() {
            if self.in_text {
                out.push(c);
                self.in_text = self.is_escaped || c != '"';
                self.is_escaped = !self.is_escaped && c == '\\';
                continue;
            }
            let is_end = matches!(c, '}' | ']');
            if is_end {
                self.depth = self.depth.saturating_sub(1);
            }
            if is_end != self.is_open {
                self.line(&mut out);
            }
            self.is_open = matches!(c, '{' | '[');
            self.in_text = c == '"';
            out.push(c);
            match c {
                '{' | '[' => self.depth += 1,
                ':' => out.push(' '),
                ',' => self.line(&mut out),
                _ => {}
            }
        }
        out
    }

    fn line(&self, out: &mut String) {
        out.push('\n');
        out.extend(std::iter::repeat_n("    ", self.depth));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The output does not depend on chunk boundaries, and strings are unchanged.
    #[test]
    fn in_pieces() {
        let json = r#"{"a":[1,"x,\"{"],"b":{},"c":[]}"#;
        let expected = "{\n    \"a\": [\n        1,\n        \"x,\\\"{\"\n    ],\n    \"b\": {},\n    \"c\": []\n}";
        assert_eq!(Indenter::default().indent(json), expected);
        for at in 0..json.len() {
            let (left, right) = json.split_at(at);
            let mut indenter = Indenter::default();
            assert_eq!(
                indenter.indent(left) + &indenter.indent(right),
                expected,
                "{at}"
            );
        }
    }
}
