//! Finds scenarios by name.

use std::path::Path;

use crate::library;
use crate::plan::Plan;
use crate::script::{ParseErrors, parse, suggestion};
use crate::swarm;

#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "a process has a few dozen values")]
pub enum Planner {
    /// One plan for all seeds.
    Script(Plan),
    /// Each seed has its own random plan.
    Swarm,
}

#[derive(Debug, thiserror::Error)]
pub enum UnknownScenario {
    #[error("unknown scenario `{name}`; `cargo sim -- list` names them all{meant}")]
    Name { name: String, meant: String },
    #[error("cannot read `{path}`: {source}")]
    File { path: String, source: std::io::Error },
    #[error("{name}: {source}")]
    Script { name: String, source: ParseErrors },
}

impl Planner {
    pub fn name(&self) -> &str {
        match self {
            Self::Script(plan) => &plan.name,
            Self::Swarm => swarm::NAME,
        }
    }

    pub fn about(&self) -> &str {
        match self {
            Self::Script(plan) => &plan.about,
            Self::Swarm => swarm::ABOUT,
        }
    }

    pub fn plan(&self, seed: u64) -> Plan {
        match self {
            Self::Script(plan) => plan.clone(),
            Self::Swarm => swarm::plan(seed),
        }
    }
}

/// All built-in scripted scenarios.
pub fn scripted() -> Result<Vec<Planner>, UnknownScenario> {
    let plans = library::all()
        .map_err(|(name, source)| UnknownScenario::Script { name: name.to_owned(), source })?;
    Ok(plans.into_iter().map(Planner::Script).collect())
}

/// Finds a scenario by its name or by the path of a script.
pub fn find(name: &str) -> Result<Planner, UnknownScenario> {
    let name = library::RENAMED.iter().find(|(old, _)| *old == name).map_or(name, |(_, new)| new);
    if name == swarm::NAME {
        return Ok(Planner::Swarm);
    }
    if let Some(planner) = scripted()?.into_iter().find(|planner| planner.name() == name) {
        return Ok(planner);
    }
    let path = Path::new(name);
    if !path.is_file() && path.extension().is_none_or(|it| !it.eq_ignore_ascii_case("txt")) {
        let meant = suggestion(name, scripted()?.iter().map(Planner::name).chain([swarm::NAME]));
        return Err(UnknownScenario::Name { name: name.to_owned(), meant });
    }
    let text = std::fs::read_to_string(path)
        .map_err(|source| UnknownScenario::File { path: name.to_owned(), source })?;
    let plan = parse(name, &text)
        .map_err(|source| UnknownScenario::Script { name: name.to_owned(), source })?;
    Ok(Planner::Script(plan))
}

#[cfg(test)]
mod tests {
    use super::{find, scripted};

    #[test]
    fn scenarios_are_found_by_name_and_nothing_else_is() {
        for planner in scripted().unwrap() {
            assert_eq!(find(planner.name()).unwrap().name(), planner.name());
        }
        assert_eq!(find("swarm").unwrap().name(), "swarm");
        let error = find("no-such-thing").expect_err("there is none").to_string();
        assert_eq!(error, "unknown scenario `no-such-thing`; `cargo sim -- list` names them all");
        let error = find("no/such/thing.txt").expect_err("there is none").to_string();
        assert!(error.starts_with("cannot read `no/such/thing.txt`: "), "{error}");
    }

    #[test]
    fn a_script_may_have_any_file_name_and_any_line_ends() {
        let path = std::env::temp_dir().join(format!("script-{}.TXT", std::process::id()));
        std::fs::write(&path, "# A kill.\rmembers 3\rat 1s kill 1\r").unwrap();
        let plan = find(path.to_str().unwrap()).unwrap().plan(0);
        std::fs::remove_file(path).unwrap();
        assert_eq!((plan.about.as_str(), plan.steps.len()), ("A kill.", 1));
    }
}
