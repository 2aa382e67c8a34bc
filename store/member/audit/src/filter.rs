//! Selects the users and keys that are audited.

/// The default selects everything.
#[derive(Debug, Clone, Default)]
pub struct Filter {
    pub users: Patterns,
    pub prefixes: Patterns,
}

impl Filter {
    pub(crate) fn selects_user(&self, user: Option<&str>) -> bool {
        self.users.select(|name| user == Some(name))
    }

    pub(crate) fn selects_key(&self, key: &[u8]) -> bool {
        self.prefixes.select(|prefix| key.starts_with(prefix.as_bytes()))
    }
}

#[derive(Debug, Clone, Default)]
pub struct Patterns {
    /// An empty list includes everything.
    included: Vec<String>,
    excluded: Vec<String>,
}

impl Patterns {
    /// Both arguments are lists with commas.
    pub fn parse(included: &str, excluded: &str) -> Self {
        let list = |text: &str| {
            let items = text.split(',').map(str::trim);
            items.filter(|item| !item.is_empty()).map(str::to_owned).collect()
        };
        Self { included: list(included), excluded: list(excluded) }
    }

    fn select(&self, matches: impl Fn(&str) -> bool) -> bool {
        let any = |patterns: &[String]| patterns.iter().any(|pattern| matches(pattern));
        (self.included.is_empty() || any(&self.included)) && !any(&self.excluded)
    }
}
