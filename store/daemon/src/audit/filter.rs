//! Selects the users and keys that are audited.

#[derive(Debug, Clone)]
pub(super) struct Filter {
    pub(super) users: Patterns,
    pub(super) prefixes: Patterns,
}

impl Filter {
    pub(super) fn selects_user(&self, user: Option<&str>) -> bool {
        self.users.select(|name| user == Some(name))
    }

    pub(super) fn selects_key(&self, key: &[u8]) -> bool {
        self.prefixes.select(|prefix| key.starts_with(prefix.as_bytes()))
    }
}

#[derive(Debug, Clone)]
pub(super) struct Patterns {
    /// An empty list includes everything.
    included: Vec<String>,
    excluded: Vec<String>,
}

impl Patterns {
    pub(super) fn parse(included: &str, excluded: &str) -> Self {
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
