//! What storing, reading and starting cost in a store with as many runs and files as terabytes make.
//!
//! `cargo bench -p flotilla-benches --bench ageing -- [shared|separate] [PARTITIONS] [GIGABYTES]`
//!
//! All sizes are 1,024 times smaller than by default, so the cost of each file weighs that much more. The aged store and a young one
//! take turns, and the processor time of the process is compared. `separate` is the layout up to format level 3. With one partition,
//! it has the files that a perfect merging of small segments would leave.

use std::fs;
use std::io::{Write, stdout};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use bytes::Bytes;
use flotilla_storage::{EntryKind, GroupLog, LogEntry, Seams, Storage, StorageConfig, Threads};
use flotilla_types::{LogId, LogIndex, RaftGroupId, Term};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const ENTRY_BYTES: usize = 1_000;
/// An entry stands for a megabyte.
const ENTRIES_PER_GIGABYTE: u64 = 1_000;
const INTERVAL_ENTRIES: u64 = 33;
const ENTRIES_PER_SYNC: u64 = 50;
const TURNS: u64 = 10;
const GIGABYTES_PER_TURN: u64 = 5;
const READS_PER_TURN: u64 = 3_000;
/// So few that they rarely meet in a file of the young store.
const COLD_READS_PER_TURN: u64 = 40;
const COLD_TURNS: u64 = 100;
const ENTRIES_PER_READ: u64 = 8;

struct Store {
    tables: PathBuf,
    storage: Storage,
    logs: Vec<GroupLog>,
    entry_count: u64,
}

fn main() -> Result<()> {
    let arguments: Vec<_> = std::env::args()
        .skip(1)
        .filter(|word| word != "--bench")
        .collect();
    let argument =
        |position: usize, default| arguments.get(position).map_or(default, String::as_str);
    let layout = argument(0, "shared");
    if layout == "start" {
        return start(Path::new(argument(1, "")));
    }
    let partitions = argument(1, "300").parse()?;
    let gigabytes: u64 = argument(2, "2000").parse()?;
    let directories = [tempfile::tempdir()?, tempfile::tempdir()?];
    let mut aged = Store::create(directories[0].path(), layout, partitions)?;
    for _ in 0..10 {
        let before = processor_ms()?;
        aged.write(gigabytes / 10);
        let usage = aged.storage.usage();
        let ms = processor_ms()? - before;
        writeln!(
            stdout(),
            "{} files, {} runs: {ms} ms for a tenth",
            usage.segment_count,
            usage.run_count
        )?;
    }
    let mut young = Store::create(directories[1].path(), layout, partitions)?;
    young.write(2 * GIGABYTES_PER_TURN);
    let mut stores = [aged, young];
    compare_costs(&mut stores)?;
    for (store, directory) in stores.iter().zip(&directories) {
        store.storage.close();
        let status = Command::new(std::env::current_exe()?)
            .arg("start")
            .arg(directory.path())
            .status()?;
        assert!(status.success(), "the store opens again");
    }
    Ok(())
}

fn compare_costs(stores: &mut [Store; 2]) -> Result<()> {
    let nothing = |_: &mut Store, _| {};
    let read = |store: &mut Store, turn| store.read(turn, READS_PER_TURN);
    compare("storing", stores, TURNS, nothing, |store, _| {
        store.write(GIGABYTES_PER_TURN)
    })?;
    // The young store is soon in the page cache, and the aged one is not.
    compare("reading", stores, TURNS, nothing, read)?;
    compare(
        "reading, both from the page cache",
        stores,
        TURNS,
        read,
        read,
    )?;
    let evict = |store: &mut Store, _| store.evict().expect("the files can be opened");
    let read_few = |store: &mut Store, turn| store.read(turn, COLD_READS_PER_TURN);
    compare(
        "reading, both from the disk",
        stores,
        COLD_TURNS,
        evict,
        read_few,
    )
}

fn compare(
    name: &str,
    stores: &mut [Store; 2],
    turns: u64,
    prepare: impl Fn(&mut Store, u64),
    work: impl Fn(&mut Store, u64),
) -> Result<()> {
    let mut totals = [0, 0];
    for turn in 0..turns {
        for (store, total) in stores.iter_mut().zip(&mut totals) {
            prepare(store, turn);
            let before = processor_ms()?;
            work(store, turn);
            *total += processor_ms()? - before;
        }
    }
    let [aged, young] = totals;
    let ratio = aged as f64 / young as f64;
    Ok(writeln!(
        stdout(),
        "{name}: aged {aged} ms, young {young} ms, ratio {ratio:.2}"
    )?)
}

/// Runs in a process of its own, so that its memory can be measured.
fn start(directory: &Path) -> Result<()> {
    let began = Instant::now();
    let storage = open(directory)?;
    let took = began.elapsed();
    assert_eq!(storage.damaged_groups(), []);
    for group in storage.groups() {
        storage
            .group(group)?
            .read_at_least(LogIndex::new(1)..LogIndex::new(2), 1)?;
    }
    let status = fs::read_to_string("/proc/self/status")?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let peak = peak.ok_or("the kernel reports no peak memory")?.trim();
    let files = storage.usage().segment_count;
    storage.close();
    Ok(writeln!(
        stdout(),
        "start with {files} files: {took:.2?}, peak memory {peak}"
    )?)
}

fn open(directory: &Path) -> Result<Storage> {
    let mut config = StorageConfig::new(directory);
    config.journal_bytes_max >>= 10;
    config.journal_bytes_kept >>= 10;
    config.journal_file_bytes >>= 10;
    config.segment_bytes_target >>= 10;
    config.segment_bytes_min >>= 10;
    config.tail_cache_bytes >>= 10;
    config.scrub_bytes_per_second = 0;
    let seams = Seams {
        threads: Threads::Stepped,
        ..Seams::real()
    };
    Ok(Storage::open(config, seams)?)
}

fn processor_ms() -> Result<u64> {
    let stat = fs::read_to_string("/proc/self/stat")?;
    let mut ms = 0;
    for ticks in stat.split(' ').skip(13).take(2) {
        ms += 10 * ticks.parse::<u64>()?;
    }
    Ok(ms)
}

impl Store {
    fn create(directory: &Path, layout: &str, partitions: u32) -> Result<Self> {
        let storage = open(directory)?;
        match layout {
            "shared" => storage.enable_shared_segments(),
            "separate" => {}
            _ => return Err("the layouts are shared and separate".into()),
        }
        let logs = (1..=partitions).map(|id| Ok(storage.group(RaftGroupId::new(id))?));
        Ok(Self {
            tables: directory.join("tables"),
            logs: logs.collect::<Result<_>>()?,
            storage,
            entry_count: 0,
        })
    }

    fn write(&mut self, gigabytes: u64) {
        let partitions = self.logs.len() as u64;
        for _ in 0..gigabytes * ENTRIES_PER_GIGABYTE {
            let partition = self.entry_count % partitions;
            let index = LogIndex::new(1 + self.entry_count / partitions);
            let entry = LogEntry {
                id: LogId::new(Term::new(1), index),
                kind: EntryKind::Command,
                payload: Bytes::from_static(&[7; ENTRY_BYTES]),
            };
            let log = &self.logs[partition as usize];
            log.append(
                vec![entry],
                Box::new(|result| result.expect("the journal takes every entry")),
            );
            let boundary = (index.get() + partition)
                .is_multiple_of(INTERVAL_ENTRIES)
                .then_some(index);
            log.allow_sealing(index, boundary.as_slice());
            self.entry_count += 1;
            while self.entry_count.is_multiple_of(ENTRIES_PER_SYNC) && self.storage.step() {}
        }
    }

    fn evict(&self) -> Result<()> {
        for entry in fs::read_dir(&self.tables)? {
            let file = fs::File::open(entry?.path())?;
            rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed)?;
        }
        Ok(())
    }

    /// Reads at positions all over the store.
    fn read(&self, turn: u64, count: u64) {
        let partitions = self.logs.len() as u64;
        let positions = self.entry_count / partitions - ENTRIES_PER_READ;
        for number in turn * count..(turn + 1) * count {
            let first = 1 + (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) % positions;
            let range = LogIndex::new(first)..LogIndex::new(first + ENTRIES_PER_READ);
            let entries = self.logs[(number % partitions) as usize].read_at_least(range, 64 << 10);
            assert_eq!(
                entries.expect("the store is sound").len() as u64,
                ENTRIES_PER_READ
            );
        }
    }
}
