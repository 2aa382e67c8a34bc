#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// Neither meta page is valid: the file has another format, or its beginning is damaged.
    #[error("invalid database")]
    NotABoltFile,
    #[error("version mismatch: {found}")]
    Version { found: u32 },
    /// The file is too short to contain the whole page.
    #[error("page {page} lies behind the end of the file")]
    Short { page: u64 },
    /// A page has invalid content.
    #[error("page {page}: {reason}")]
    Page { page: u64, reason: &'static str },
    #[error("the bucket {name:?} is missing")]
    NoBucket { name: &'static str },
}
