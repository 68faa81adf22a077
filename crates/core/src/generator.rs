//! Custom rules for generating the values of automatic secrets.

use minicbor::{Decode, Encode};

use crate::limits::{
    GENERATED_CHARS_MAX, GENERATED_CHARS_MIN, GENERATED_ENTROPY_BITS_MIN, GENERATED_SETS_MAX,
};

/// Describes a string of independently chosen random characters. Required character sets are satisfied at random
/// positions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Generator {
    length: u32,
    alphabet: String,
    required: Vec<String>,
}

/// An invalid generator configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum GeneratorError {
    #[error("generator.length must be from {GENERATED_CHARS_MIN} to {GENERATED_CHARS_MAX}")]
    Length,
    #[error("generator.alphabet must consist of at least two printable ASCII characters, excluding spaces")]
    Alphabet,
    #[error("generator.alphabet must not contain duplicate characters")]
    Repeated,
    #[error(
        "generator.require must list at most {GENERATED_SETS_MAX} non-empty subsets of the alphabet, each without duplicate characters"
    )]
    Required,
    #[error(
        "generated values must have at least {GENERATED_ENTROPY_BITS_MIN} bits of entropy: increase generator.length or use a larger alphabet"
    )]
    Guessable,
}

impl Generator {
    /// Creates a generator for `length` characters from `alphabet`, which must not contain duplicates.
    pub fn new(length: u32, alphabet: &str) -> Result<Generator, GeneratorError> {
        if !(GENERATED_CHARS_MIN..=GENERATED_CHARS_MAX).contains(&length) {
            return Err(GeneratorError::Length);
        }
        if alphabet.len() < 2 || !alphabet.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(GeneratorError::Alphabet);
        }
        if has_duplicates(alphabet) {
            return Err(GeneratorError::Repeated);
        }
        Generator { length, alphabet: alphabet.to_owned(), required: Vec::new() }.check_entropy()
    }

    /// Requires at least one character from each set in every value, as many password policies do.
    pub fn with_required_sets<'s>(
        mut self,
        sets: impl IntoIterator<Item = &'s str>,
    ) -> Result<Generator, GeneratorError> {
        self.required = sets.into_iter().take(GENERATED_SETS_MAX + 1).map(str::to_owned).collect();
        let is_valid_subset = |set: &String| {
            !set.is_empty()
                && !has_duplicates(set)
                && set.chars().all(|character| self.alphabet.contains(character))
        };
        if self.required.len() > GENERATED_SETS_MAX || !self.required.iter().all(is_valid_subset) {
            return Err(GeneratorError::Required);
        }
        self.check_entropy()
    }

    fn check_entropy(self) -> Result<Generator, GeneratorError> {
        if has_entropy(&self) { Ok(self) } else { Err(GeneratorError::Guessable) }
    }

    /// Whether the generator has required sets.
    #[must_use]
    pub const fn has_rules(&self) -> bool {
        !self.required.is_empty()
    }

    /// Returns the required subsets of the alphabet, at most [`GENERATED_SETS_MAX`].
    pub fn required(&self) -> impl Iterator<Item = &str> {
        self.required.iter().map(String::as_str)
    }

    /// Length of a generated value, in characters.
    #[must_use]
    pub fn length(&self) -> u32 {
        self.length
    }

    /// Returns the alphabet, which has 2 to 94 distinct characters.
    #[must_use]
    pub fn alphabet(&self) -> &str {
        &self.alphabet
    }
}

/// Whether an ASCII string contains duplicate characters.
fn has_duplicates(text: &str) -> bool {
    let mut seen = [false; 128];
    text.bytes()
        .any(|byte| seen.get_mut(usize::from(byte)).is_none_or(|before| std::mem::replace(before, true)))
}

/// Whether values have at least [`GENERATED_ENTROPY_BITS_MIN`] bits of entropy, even if the positions of the required
/// characters are known.
fn has_entropy(generator: &Generator) -> bool {
    let threshold = 1_u128 << GENERATED_ENTROPY_BITS_MIN;
    let free =
        usize::try_from(generator.length).unwrap_or(usize::MAX).saturating_sub(generator.required.len());
    let set_sizes = generator.required.iter().map(String::len);
    let mut set_sizes = set_sizes.chain(std::iter::repeat_n(generator.alphabet.len(), free));
    let multiply = |values: u128, characters: usize| {
        Some(values * characters as u128).filter(|values| *values < threshold)
    };
    set_sizes.try_fold(1_u128, multiply).is_none()
}

impl<C> Encode<C> for Generator {
    fn encode<W: minicbor::encode::Write>(
        &self,
        e: &mut minicbor::Encoder<W>,
        _: &mut C,
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        if !self.has_rules() {
            return e.array(2)?.u32(self.length)?.str(&self.alphabet)?.ok();
        }
        e.array(3)?.u32(self.length)?.str(&self.alphabet)?.array(self.required.len() as u64)?;
        for set in &self.required {
            e.str(set)?;
        }
        Ok(())
    }
}

impl<'b, C> Decode<'b, C> for Generator {
    fn decode(d: &mut minicbor::Decoder<'b>, _: &mut C) -> Result<Generator, minicbor::decode::Error> {
        let has_rules = match d.array()? {
            Some(2) => false,
            Some(3) => true,
            _ => {
                return Err(minicbor::decode::Error::message(
                    "expected a generator array of 2 or 3 elements",
                ));
            }
        };
        let generator = Generator::new(d.u32()?, d.str()?).map_err(minicbor::decode::Error::custom)?;
        if !has_rules {
            return Ok(generator);
        }
        let sets = d.array_iter::<&str>()?.take(GENERATED_SETS_MAX + 1).collect::<Result<Vec<_>, _>>()?;
        generator.with_required_sets(sets).map_err(minicbor::decode::Error::custom)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const HEX: &str = "0123456789abcdef";

    #[test]
    fn rejects_low_entropy() {
        assert_eq!(Generator::new(16, "01234567"), Err(GeneratorError::Guessable));
        assert_eq!(Generator::new(15, HEX), Err(GeneratorError::Guessable));
        assert_eq!(Generator::new(16, HEX).unwrap().alphabet(), HEX);
        assert_eq!(Generator::new(64, "01").unwrap().length(), 64);
        assert_eq!(Generator::new(63, "01"), Err(GeneratorError::Guessable));
        assert!(Generator::new(GENERATED_CHARS_MAX, HEX).is_ok());
    }

    #[test]
    fn validates_length_and_alphabet() {
        for length in [0, GENERATED_CHARS_MIN - 1, GENERATED_CHARS_MAX + 1, u32::MAX] {
            assert_eq!(Generator::new(length, HEX), Err(GeneratorError::Length));
        }
        for alphabet in ["", "a", "abc def", "abc\u{7f}", "abcä"] {
            assert_eq!(Generator::new(100, alphabet), Err(GeneratorError::Alphabet));
        }
        assert_eq!(Generator::new(100, "abca"), Err(GeneratorError::Repeated));
    }

    #[test]
    fn validates_required_sets() {
        let generator = || Generator::new(16, "abcdefghijklmnop0123456789!").unwrap();
        let constrained = generator().with_required_sets(["0123456789", "!"]).unwrap();
        assert_eq!(constrained.required().collect::<Vec<_>>(), ["0123456789", "!"]);
        for sets in [&["?"][..], &[""], &["00"], &["!"; GENERATED_SETS_MAX + 1]] {
            assert_eq!(
                generator().with_required_sets(sets.iter().copied()),
                Err(GeneratorError::Required),
                "{sets:?}"
            );
        }
        // Eight of the sixteen characters would be predictable.
        assert_eq!(generator().with_required_sets(["!"; GENERATED_SETS_MAX]), Err(GeneratorError::Guessable));
        let bytes = minicbor::to_vec(&constrained).unwrap();
        assert_eq!(minicbor::decode::<Generator>(&bytes).unwrap(), constrained);
        assert_eq!(hex::encode(&bytes[..3]), "831078", "three parts");
    }

    #[test]
    fn decoding_validates_generator() {
        let generator = Generator::new(20, HEX).unwrap();
        let bytes = minicbor::to_vec(&generator).unwrap();
        assert_eq!(minicbor::decode::<Generator>(&bytes).unwrap(), generator);
        let guessable = minicbor::to_vec((3_u32, "ab")).unwrap();
        assert!(minicbor::decode::<Generator>(&guessable).is_err());
    }
}
