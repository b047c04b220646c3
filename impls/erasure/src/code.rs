//! The erasure code: texts in pieces, a few of which can restore the text.

use std::collections::BTreeMap;
use std::io::Read;

use reed_solomon_simd::{decode, encode};
use tribunal_own::Setup;

use super::{PARITY, piece_holders};

/// The number of pieces of each text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Code {
    /// The number of pieces that restore a text.
    pub data: usize,
    /// The number of additional pieces.
    pub parity: usize,
}

/// One of the pieces.
pub type Piece = Vec<u8>;

impl Code {
    /// Returns the code with one piece for each keeper. The setting `parity` says how many may be
    /// missing, but at least one piece holds data.
    pub(super) fn from_setup(setup: &Setup) -> Code {
        let places = piece_holders(setup).len();
        let parity = usize::from(setup.setting(PARITY.name)).min(places - 1);
        Code {
            data: places - parity,
            parity,
        }
    }

    /// Splits a text into pieces. The first ones are the text itself.
    ///
    /// # Panics
    ///
    /// If there are more pieces than Reed-Solomon codes over 16 bits support.
    pub fn split(self, text: &str) -> Vec<Piece> {
        // The text's length comes first, so that `join` can remove the padding.
        let header = (text.len() as u64).to_le_bytes();
        // The library requires pieces of an even length.
        let whole = header.len() + text.len();
        let length = whole.div_ceil(self.data).next_multiple_of(2);
        let mut rest = header.as_slice().chain(text.as_bytes());
        let mut piece = || {
            let mut piece = Piece::with_capacity(length);
            let read = rest.by_ref().take(length as u64).read_to_end(&mut piece);
            read.expect("reading from memory cannot fail");
            piece.resize(length, 0);
            piece
        };
        let mut pieces: Vec<Piece> = (0..self.data).map(|_| piece()).collect();
        if self.parity > 0 {
            let parity = encode(self.data, self.parity, &pieces);
            pieces.extend(parity.expect("pieces of one even length"));
        }
        pieces
    }

    /// Restores the text from pieces, given by their indices. Returns `None` if they do not fit
    /// together.
    pub fn join(self, pieces: &BTreeMap<usize, Piece>) -> Option<String> {
        let data = || pieces.range(..self.data);
        let parity = pieces.range(self.data..);
        // Decode only if a data piece is missing.
        let restored = match data().count() == self.data {
            true => Default::default(),
            false => decode(
                self.data,
                self.parity,
                data().map(|(place, piece)| (*place, piece)),
                parity.map(|(place, piece)| (*place - self.data, piece)),
            )
            .ok()?,
        };
        let piece = |place: usize| pieces.get(&place).or_else(|| restored.get(&place));
        let whole: Option<Vec<&[u8]>> = (0..self.data)
            .map(|place| piece(place).map(Vec::as_slice))
            .collect();
        let mut bytes = whole?.concat();
        let length = usize::try_from(u64::from_le_bytes(*bytes.first_chunk()?)).ok()?;
        bytes.drain(..size_of::<u64>());
        (length <= bytes.len()).then(|| bytes.truncate(length))?;
        String::from_utf8(bytes).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_pieces_that_are_enough_give_the_text() {
        join_every_subset(&[(1, 0), (1, 2), (2, 1), (4, 0)]);
    }

    fn join_every_subset(codes: &[(usize, usize)]) {
        for &(data, parity) in codes {
            let code = Code { data, parity };
            for text in ["", "a", "what is written here is longer than any piece"] {
                let pieces = code.split(text);
                assert_eq!(pieces.len(), data + parity);
                for chosen in 0..1_u32 << pieces.len() {
                    let chosen = |place: &usize| chosen & 1 << place != 0;
                    let some = pieces.iter().cloned().enumerate();
                    let some: BTreeMap<usize, Piece> =
                        some.filter(|(place, _)| chosen(place)).collect();
                    let expected = (some.len() >= data).then(|| text.to_owned());
                    assert_eq!(code.join(&some), expected, "{code:?} {:?}", some.keys());
                }
            }
        }
    }

    mod sweeps {
        use super::*;

        #[test]
        #[ignore = "a sweep: run by .ci/run all"]
        fn enough_pieces_of_a_wider_code_give_the_text() {
            join_every_subset(&[(3, 2), (5, 3)]);
        }
    }
}
