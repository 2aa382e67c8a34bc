//! Finds out how much memory this process may use.

use std::fs::read_to_string;
use std::path::Path;

use rustix::process::{Resource, getrlimit};

use super::process::value;

/// The lowest limit among the machine, the cgroups and the resource limits.
pub(super) fn limit() -> Option<u64> {
    let limits = [Resource::Data, Resource::As].map(|resource| getrlimit(resource).current);
    limits.into_iter().flatten().chain(in_files(|path| read_to_string(path).ok())).min()
}

fn in_files(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let machine = read("/proc/meminfo".as_ref()).and_then(|text| value(&text, "MemTotal:"));
    let mut limits = Vec::from_iter(machine.map(|kib| kib * 1024));
    for line in read("/proc/self/cgroup".as_ref()).unwrap_or_default().lines() {
        let (root, file, group) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("/sys/fs/cgroup", "memory.max", group),
            [_, "memory", group] => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes", group),
            _ => continue,
        };
        // Parents limit their children, and a container may see its own group as the root.
        let groups = Path::new(group.trim_start_matches('/')).ancestors();
        let texts = groups.filter_map(|group| read(&Path::new(root).join(group).join(file)));
        limits.extend(texts.filter_map(|text| text.trim().parse::<u64>().ok()));
    }
    limits.into_iter().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_the_machine_and_all_enclosing_cgroups_counts() {
        for (groups, expected) in [("0::/", 9216), ("0::/a/b", 700), ("3:cpu:/a\n4:memory:/x", 500)]
        {
            let read = |path: &Path| match path.to_str()? {
                "/proc/meminfo" => Some("MemTotal:   9 kB\n"),
                "/proc/self/cgroup" => Some(groups),
                "/sys/fs/cgroup/a/b/memory.max" => Some("max\n"),
                "/sys/fs/cgroup/a/memory.max" => Some("700\n"),
                "/sys/fs/cgroup/memory/memory.limit_in_bytes" => Some("500\n"),
                _ => None,
            };
            assert_eq!(in_files(|path| read(path).map(str::to_owned)), Some(expected), "{groups}");
        }
    }
}
