//! Writes the report of a campaign to a folder.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::html::{failure_page, index_page};
use crate::junit::junit;
use crate::record::{Campaign, Verdict};
use crate::text::failure_text;
use crate::text_index::index_text;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Written {
    pub index: PathBuf,
    pub records: PathBuf,
}

/// The file name of a run's page, without the extension.
pub fn failure_name(scenario: &str, seed: u64) -> String {
    let plain = |letter: char| {
        if letter.is_ascii_alphanumeric() || letter == '-' || letter == '_' { letter } else { '-' }
    };
    let scenario: String = scenario.chars().map(plain).collect();
    format!("{scenario}-{seed}")
}

/// Writes all pages to `folder` and creates it if necessary.
///
/// Existing files with the same names are overwritten, and the failure pages of runs that now pass are removed. Other
/// files are kept.
pub fn write(folder: &Path, campaign: &Campaign) -> io::Result<Written> {
    fs::create_dir_all(folder)?;
    let index = folder.join("index.html");
    fs::write(&index, index_page(campaign))?;
    fs::write(folder.join("index.txt"), index_text(campaign))?;
    fs::write(folder.join("junit.xml"), junit(campaign))?;
    let records = folder.join("campaign.json");
    fs::write(&records, serde_json::to_vec(campaign).map_err(io::Error::other)?)?;
    for scenario in &campaign.scenarios {
        for run in &scenario.runs {
            let name = folder.join(failure_name(&scenario.name, run.seed));
            let (page, text) = (name.with_extension("html"), name.with_extension("txt"));
            if run.story.is_some() {
                fs::write(page, failure_page(campaign, scenario, run))?;
                fs::write(text, failure_text(campaign, scenario, run))?;
            } else if run.verdict == Verdict::Pass && page.exists() {
                fs::remove_file(page)?;
                if text.exists() {
                    fs::remove_file(text)?;
                }
            }
        }
    }
    Ok(Written { index, records })
}

#[cfg(test)]
mod tests {
    use super::failure_name;

    #[test]
    fn a_file_name_never_leaves_its_folder() {
        assert_eq!(failure_name("../etc/x.txt", 7), "---etc-x-txt-7");
    }
}
