//! The memory that the operating system allows this process, and how much of it the process uses.

use std::fs;
use std::path::{Path, PathBuf};

/// The lowest of the limits of the process's cgroup, of its ancestors, and of the machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MachineMemory {
    pub(crate) bytes: u64,
    /// The file that has this limit.
    pub(crate) source: PathBuf,
}

impl MachineMemory {
    /// `None` on systems without `/proc`.
    pub(crate) fn read() -> Option<Self> {
        Self::find(&|path| fs::read_to_string(path).ok())
    }

    fn find(read: &dyn Fn(&Path) -> Option<String>) -> Option<Self> {
        let limit = |source: PathBuf, parse: fn(&str) -> Option<u64>| {
            let bytes = parse(&read(&source)?)?;
            Some(Self { bytes, source })
        };
        let mut limits = vec![limit("/proc/meminfo".into(), |text| {
            kibibytes(text, "MemTotal:")
        })];
        let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
        let mounts = read(Path::new("/proc/self/mountinfo")).unwrap_or_default();
        for directory in mounts
            .lines()
            .flat_map(|mount| cgroup_directories(mount, &groups))
        {
            // Above `memory.high`, the kernel does not kill the process, but nearly stops it. No limit is written as `max`.
            for name in ["memory.max", "memory.high", "memory.limit_in_bytes"] {
                limits.push(limit(directory.join(name), |text| text.trim().parse().ok()));
            }
            // Version 1 also reports the limits of ancestors that a container cannot see.
            let inherited = |text: &str| field(text, "hierarchical_memory_limit ")?.parse().ok();
            limits.push(limit(directory.join("memory.stat"), inherited));
        }
        limits.into_iter().flatten().min_by_key(|limit| limit.bytes)
    }
}

/// The memory of this process that the kernel cannot reclaim without swap.
pub(crate) fn anonymous_bytes() -> Option<u64> {
    kibibytes(&fs::read_to_string("/proc/self/status").ok()?, "RssAnon:")
}

/// The directory of the process's cgroup and those of its ancestors, if this line of `mountinfo` mounts a hierarchy that can
/// limit memory. See `proc_pid_mountinfo(5)` and `cgroups(7)`.
fn cgroup_directories(mount: &str, groups: &str) -> Vec<PathBuf> {
    let find = || {
        let (place, file_system) = mount.split_once(" - ")?;
        let (mut place, mut file_system) = (place.split(' ').skip(3), file_system.split(' '));
        let (root, mount_point) = (place.next()?, Path::new(place.next()?));
        let has_memory = |list: &str| list.split(',').any(|name| name == "memory");
        let is_unified = match (file_system.next()?, file_system.nth(1)?) {
            ("cgroup2", _) => true,
            ("cgroup", options) if has_memory(options) => false,
            _ => return None,
        };
        let group = groups.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            let is_wanted = if is_unified {
                controllers.is_empty()
            } else {
                has_memory(controllers)
            };
            is_wanted.then_some(Path::new(path))
        })?;
        // The root of a mount is escaped, and the path of the group is not. Units of systemd have backslashes.
        let below = group.strip_prefix(root.replace("\\134", "\\")).ok()?;
        Some(
            below
                .ancestors()
                .map(|part| mount_point.join(part))
                .collect(),
        )
    };
    find().unwrap_or_default()
}

fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines()
        .find_map(|line| line.strip_prefix(name))
        .map(str::trim)
}

fn kibibytes(text: &str, name: &str) -> Option<u64> {
    let count: u64 = field(text, name)?.strip_suffix(" kB")?.parse().ok()?;
    Some(count << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNIFIED: &str =
        "30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate";

    fn find(groups: &str, mounts: &str, files: &[(&str, &str)]) -> (u64, PathBuf) {
        let system = [
            ("/proc/meminfo", "MemTotal:        1000 kB\nMemFree: 7 kB\n"),
            ("/proc/self/cgroup", groups),
            ("/proc/self/mountinfo", mounts),
        ];
        let found = MachineMemory::find(&|path| {
            let file = system
                .iter()
                .chain(files)
                .find(|(name, _)| Path::new(name) == path);
            file.map(|(_, text)| (*text).to_owned())
        });
        found.map(|found| (found.bytes, found.source)).unwrap()
    }

    #[test]
    fn the_machine_limits_a_cgroup_without_a_limit() {
        let files = [("/sys/fs/cgroup/a/memory.max", "max\n")];
        assert_eq!(
            find("0::/a\n", UNIFIED, &files),
            (1_024_000, "/proc/meminfo".into())
        );
    }

    #[test]
    fn an_ancestor_can_have_the_lowest_limit() {
        let files = [
            ("/sys/fs/cgroup/pod/node/memory.max", "9000\n"),
            ("/sys/fs/cgroup/pod/memory.max", "5000\n"),
        ];
        assert_eq!(
            find("0::/pod/node\n", UNIFIED, &files),
            (5_000, files[1].0.into())
        );
    }

    #[test]
    fn a_container_with_version_1_sees_its_group_as_the_root() {
        let mount = "40 36 0:36 /docker/7f /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory";
        let groups = "5:cpu,cpuacct:/other\n4:memory:/docker/7f\n0::/\n";
        let own = ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "8000\n");
        assert_eq!(find(groups, mount, &[own]).0, 8_000);
        let inherited = (
            "/sys/fs/cgroup/memory/memory.stat",
            "rss 1\nhierarchical_memory_limit 6000\n",
        );
        assert_eq!(find(groups, mount, &[own, inherited]).0, 6_000);
    }
}
