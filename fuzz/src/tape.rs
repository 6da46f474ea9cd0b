//! Fuzz input as a sequence of decisions.
//!
//! A target that performs actions reads each next action from the input. An exhausted tape returns zeros, so a short
//! input is a short run, not an invalid one.

/// Reads decisions from the front of the input.
#[derive(Debug, Clone, Copy)]
pub struct Tape<'a> {
    rest: &'a [u8],
}

impl<'a> Tape<'a> {
    /// Creates a tape over these bytes.
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    /// Returns whether the input is exhausted, so that all further decisions are 0.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Returns the unread input.
    #[must_use]
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Reads `len` bytes, or as many as remain.
    pub fn take(&mut self, len: usize) -> &'a [u8] {
        let (taken, rest) = self.rest.split_at(len.min(self.rest.len()));
        self.rest = rest;
        taken
    }

    /// Reads a length byte, modulo `bound`, and then that many bytes.
    pub fn piece(&mut self, bound: u8) -> &'a [u8] {
        let len = self.byte() % bound;
        self.take(len.into())
    }

    /// Reads one byte.
    pub fn byte(&mut self) -> u8 {
        self.take(1).first().copied().unwrap_or(0)
    }

    /// Reads a little-endian `u16`.
    pub fn short(&mut self) -> u16 {
        u16::from_le_bytes([self.byte(), self.byte()])
    }

    /// Reads a little-endian `u32`.
    pub fn long(&mut self) -> u32 {
        u32::from(self.short()) | u32::from(self.short()) << 16
    }

    /// Reads two bytes as a number below `bound`, which must not be 0.
    pub fn below(&mut self, bound: usize) -> usize {
        usize::from(self.short()) % bound
    }

    /// Reads four bytes as an offset below `len`, or as 0 if `len` is 0.
    pub fn place(&mut self, len: usize) -> usize {
        self.long() as usize % len.max(1)
    }
}
