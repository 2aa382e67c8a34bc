//! The errors of a script.

use std::fmt::{self, Display, Formatter};

/// The maximum number of errors that are printed. A file with more errors is probably not a script.
const SHOWN_MAX: usize = 20;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct ParseError {
    pub line: usize,
    pub reason: String,
}

pub type Parsed<T> = Result<T, ParseError>;

/// All errors of a script, in the order of their lines.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct ParseErrors(pub Vec<ParseError>);

impl Display for ParseErrors {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let mut lines: Vec<_> = self.0.iter().take(SHOWN_MAX).map(ParseError::to_string).collect();
        if self.0.len() > SHOWN_MAX {
            lines.push(format!("and {} more errors", self.0.len() - SHOWN_MAX));
        }
        out.write_str(&lines.join("\n"))
    }
}

/// Returns a "did you mean" suffix for an error message, with the word that is most similar to `typo`. Empty if no word
/// is similar.
pub fn suggestion<'a>(typo: &str, words: impl IntoIterator<Item = &'a str>) -> String {
    let typo = typo.to_lowercase();
    let distances = words.into_iter().map(|word| (strsim::osa_distance(&typo, word), word));
    let nearest = distances.filter(|(distance, word)| *distance <= word.len() / 3).min();
    nearest.map_or_else(String::new, |(_, word)| format!("; did you mean `{word}`?"))
}
