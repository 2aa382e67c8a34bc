//! Finds out how much memory this process may use.

use std::collections::BTreeSet;
use std::fs::read_to_string;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use rustix::process::{Resource, getrlimit};

use super::process::value;

/// The kernel kills or throttles a group beyond these limits. A group may exceed the soft limit of cgroups v1.
const LIMIT_FILES: [&str; 4] =
    ["memory.max", "memory.high", "memory.limit_in_bytes", "memory.memsw.limit_in_bytes"];
/// These lines of `memory.stat` include the limits of parents that a container cannot see.
const INHERITED_LIMITS: [&str; 2] = ["hierarchical_memory_limit ", "hierarchical_memsw_limit "];
/// The lines of `memory.stat` that count what the kernel cannot drop, in v2 and in v1.
const PINNED: [&[&str]; 2] = [
    &["anon ", "shmem ", "sock ", "slab_unreclaimable ", "kernel_stack ", "pagetables "],
    &["total_rss ", "total_shmem "],
];

/// Returns the content of a file, or nothing if it cannot be read.
type Read<'a> = &'a dyn Fn(&Path) -> String;

struct Limit {
    bytes: u64,
    /// What all processes under the limit use.
    used: u64,
}

/// The lowest limit among the machine, the cgroups and the resource limits.
pub(super) fn limit() -> Option<u64> {
    limits().map(|limit| limit.bytes).min()
}

pub(super) fn free() -> Option<u64> {
    let own = value(&read("/proc/self/status".as_ref()), "RssAnon:")? * 1024;
    limits().map(|limit| limit.bytes.saturating_sub(limit.used.max(own))).min()
}

fn read(path: &Path) -> String {
    read_to_string(path).unwrap_or_default()
}

fn limits() -> impl Iterator<Item = Limit> {
    static GROUPS: LazyLock<BTreeSet<PathBuf>> = LazyLock::new(|| groups(&read));
    let own = [Resource::Data, Resource::As].map(|resource| getrlimit(resource).current);
    let own = own.into_iter().flatten().map(|bytes| Limit { bytes, used: 0 });
    own.chain(of_machine()).chain(GROUPS.iter().filter_map(|group| of_group(group, &read)))
}

fn of_machine() -> Option<Limit> {
    let text = read("/proc/meminfo".as_ref());
    let total = value(&text, "MemTotal:")?;
    let available = value(&text, "MemAvailable:").unwrap_or(total);
    Some(Limit { bytes: total * 1024, used: total.saturating_sub(available) * 1024 })
}

fn of_group(group: &Path, read: Read<'_>) -> Option<Limit> {
    let own = LIMIT_FILES.map(|file| read(&group.join(file)).trim().parse().ok());
    // The statistics of a large group take long to read.
    own.iter().flatten().next()?;
    let stat = read(&group.join("memory.stat"));
    let inherited = INHERITED_LIMITS.map(|name| value(&stat, name));
    let used = PINNED.map(|names| names.iter().filter_map(|name| value(&stat, name)).sum());
    Some(Limit {
        bytes: own.into_iter().chain(inherited).flatten().min()?,
        used: used.into_iter().max()?,
    })
}

/// The folders of this process's cgroups, and of their parents.
fn groups(read: Read<'_>) -> BTreeSet<PathBuf> {
    let has_memory = |list: &str| list.split(',').any(|name| name == "memory");
    let (mounts, mut folders) = (read("/proc/self/mountinfo".as_ref()), BTreeSet::new());
    for line in read("/proc/self/cgroup".as_ref()).lines() {
        let (kind, usual, group) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("cgroup2", "/sys/fs/cgroup", group),
            [_, names, group] if has_memory(names) => ("cgroup", "/sys/fs/cgroup/memory", group),
            _ => continue,
        };
        let listed =
            mounts.lines().filter_map(|line| match line.split(' ').collect::<Vec<_>>()[..] {
                [_, _, _, root, point, .., "-", own, _, options] if own == kind => {
                    (kind == "cgroup2" || has_memory(options)).then_some([root, point])
                }
                _ => None,
            });
        for paths in listed.chain([["/", usual]]) {
            let [root, point] = paths.map(|it| it.replace(r"\040", " ").replace(r"\134", r"\"));
            let parents = Path::new(group).strip_prefix(root).into_iter().flat_map(Path::ancestors);
            folders.extend(parents.map(|parent| Path::new(&point).join(parent)));
        }
    }
    folders
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOUNTS: &str = "\
        1 0 0:1 /pod /my\\040groups rw shared:1 - cgroup2 none rw\n\
        2 0 0:2 / /both rw - cgroup none rw,cpu,memory\n\
        3 0 0:3 / /other rw - cgroup none rw,pids\n";

    /// The limits, and what is used of them.
    fn found(membership: &str, files: &[(&str, &str)]) -> Vec<(u64, u64)> {
        let own = [("/proc/self/cgroup", membership), ("/proc/self/mountinfo", MOUNTS)];
        let read = |path: &Path| {
            let file = own.iter().chain(files).find(|(name, _)| Path::new(name) == path);
            file.map(|(_, text)| (*text).to_owned()).unwrap_or_default()
        };
        groups(&read)
            .iter()
            .filter_map(|it| of_group(it, &read))
            .map(|it| (it.bytes, it.used))
            .collect()
    }

    #[test]
    fn every_limit_of_every_enclosing_group_counts_wherever_it_is_mounted() {
        for (membership, file, text, counts) in [
            ("0::/a/b", "/sys/fs/cgroup/a/memory.max", "700\n", true),
            ("0::/a/b", "/sys/fs/cgroup/a/memory.max", "max\n", false),
            ("0::/a/b", "/sys/fs/cgroup/a/b/memory.high", "700\n", true),
            ("0::/pod/b", "/my groups/b/memory.max", "700\n", true),
            ("0::/b", "/my groups/memory.max", "700\n", false),
            ("4:memory:/x", "/sys/fs/cgroup/memory/memory.limit_in_bytes", "700\n", true),
            ("4:cpu,memory:/x", "/both/x/memory.memsw.limit_in_bytes", "700\n", true),
            ("4:cpu,memory:/", "/other/memory.limit_in_bytes", "700\n", false),
        ] {
            assert_eq!(
                found(membership, &[(file, text)]),
                Vec::from_iter(counts.then_some((700, 0))),
                "{file}"
            );
        }
    }

    #[test]
    fn the_limit_of_an_invisible_parent_counts() {
        let files = [
            ("/both/memory.limit_in_bytes", "900"),
            ("/both/memory.stat", "hierarchical_memory_limit 700"),
        ];
        assert_eq!(found("4:cpu,memory:/", &files), [(700, 0)]);
    }

    #[test]
    fn the_page_cache_counts_as_free() {
        for stat in
            ["anon 30\nfile 500\nshmem 4\n", "cache 500\nshmem 4\ntotal_rss 30\ntotal_shmem 4\n"]
        {
            let files =
                [("/sys/fs/cgroup/memory.max", "700"), ("/sys/fs/cgroup/memory.stat", stat)];
            assert_eq!(found("0::/", &files), [(700, 34)]);
        }
    }
}
