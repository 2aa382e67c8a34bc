//! The random decisions of one power loss.

use crate::disk::directory::{Directory, FileId};
use crate::disk::torn_writes::{Decision, Image, Survival};
use crate::random::{Draw, Key, Stream, Streams};

#[derive(Debug, Clone, Copy)]
pub(super) struct Crash {
    pub(super) streams: Streams,
    pub(super) key: Key,
}

impl Crash {
    pub(super) fn hit_directory(self, directory: &mut Directory) {
        directory.crash(|index| self.draw("name", index as u64, 0));
    }

    pub(super) fn hit_file(self, file: FileId, image: &mut Image) {
        let quarters = u32::try_from(self.draw("survival", 0, 0).below(5)).expect("below 5");
        let draw = |decision| match decision {
            Decision::Length(part) => self.draw("length", file.0, part),
            Decision::Sector(sector) => self.draw("sector", file.0, sector as u64),
            Decision::Intermediate { sector, version } => {
                let key = self.key.text("version").number(file.0).number(sector as u64);
                self.streams.draw(Stream::Disk, key.number(version as u64))
            }
        };
        image.crash(Survival { per_million: quarters * 250_000, draw });
    }

    fn draw(self, what: &str, a: u64, b: u64) -> Draw {
        self.streams.draw(Stream::Disk, self.key.text(what).number(a).number(b))
    }
}
