//! A PostgreSQL server of a test, from the packages of the operating system.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, Command, Stdio};
use std::thread::JoinHandle;
use std::time::Duration;

use flotilla_net::{AllowedNetworks, OutboundClient};
use flotilla_postgres::{Host, Session, Source, Target, TlsMode, TlsSettings};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::sync::oneshot;

use super::cluster::next_port;

const PROGRAMS: &str = "/usr/lib/postgresql";
/// PostgreSQL does not run as root. Debian's packages create this user.
const USER: &str = "postgres";
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The line of the log after which clients can connect.
const READY: &str = "database system is ready to accept connections";
const STANDBY_READY: &str = "database system is ready to accept read-only connections";

/// A server with logical replication. It ends when it is dropped, and its data is removed.
pub struct Postgres {
    directory: TempDir,
    port: u16,
    settings: Vec<String>,
    process: Option<Postmaster>,
}

/// The main process of a server.
struct Postmaster {
    process: Child,
    /// Ends with the last process of the server, because all of them hold the pipe of the log.
    log_reader: JoinHandle<()>,
}

impl Postmaster {
    /// Waits until all processes have ended. One that still has the shared memory would prevent a new start.
    fn kill(mut self) {
        // A busy process would survive the main one for a while. One that is only starting ends by itself.
        let children = children(self.process.id());
        let _ = self.process.kill();
        let _ = self.process.wait();
        for child in children {
            let _ = kill_process(child, Signal::KILL);
        }
        let _ = self.log_reader.join();
    }
}

impl Postgres {
    pub async fn start() -> Self {
        Self::start_with(&[]).await
    }

    /// With additional settings, as in `wal_level=replica`.
    pub async fn start_with(settings: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory can be created");
        let mut postgres = Self {
            port: next_port(),
            settings: settings
                .iter()
                .map(|setting| (*setting).to_owned())
                .collect(),
            process: None,
            directory,
        };
        if let Some((user, group)) = other_user() {
            chown(postgres.directory.path(), Some(user), Some(group))
                .expect("root can change owners");
        }
        let data = postgres.data();
        let arguments = [
            "--username=postgres",
            "--auth=trust",
            "--encoding=UTF8",
            "--locale=C.UTF-8",
            "--no-sync",
            "-D",
        ];
        let created = postgres
            .command("initdb")
            .args(arguments)
            .arg(&data)
            .output()
            .expect("initdb can be started");
        assert!(
            created.status.success(),
            "{}",
            String::from_utf8_lossy(&created.stderr)
        );
        postgres.restart().await;
        postgres
    }

    /// Starts the server again, after [`kill`](Self::kill).
    pub async fn restart(&mut self) {
        self.kill();
        let mut command = self.command("postgres");
        command
            .arg("-D")
            .arg(self.data())
            .stderr(Stdio::piped())
            .stdout(Stdio::null());
        let port = format!("port={}", self.port);
        let defaults = [
            port.as_str(),
            "listen_addresses=127.0.0.1",
            "unix_socket_directories=",
            "wal_level=logical",
            // Otherwise each server that is killed leaves files in /dev/shm.
            "dynamic_shared_memory_type=mmap",
            "max_wal_senders=20",
            "max_replication_slots=20",
            "fsync=off",
        ];
        let settings = defaults
            .into_iter()
            .chain(self.settings.iter().map(String::as_str));
        for setting in settings {
            command.args(["-c", setting]);
        }
        let mut process = command.spawn().expect("PostgreSQL can be started");
        let log = process.stderr.take().expect("the log is a pipe");
        let is_standby = self.data().join("standby.signal").exists();
        let (log_reader, ready) = keep_log(
            log,
            self.log_file(),
            if is_standby { STANDBY_READY } else { READY },
        );
        self.process = Some(Postmaster {
            process,
            log_reader,
        });
        let ready = tokio::time::timeout(START_TIMEOUT, ready).await;
        assert!(
            matches!(ready, Ok(Ok(()))),
            "PostgreSQL does not accept connections: {:?}",
            self.last_log_lines(3)
        );
    }

    /// Starts the server again with other additional settings.
    pub async fn restart_with(&mut self, settings: &[&str]) {
        self.settings = settings.iter().map(|set| (*set).to_owned()).collect();
        self.restart().await;
    }

    /// Kills the server, copies its files with the replication slots, and starts it again.
    pub async fn back_up(&mut self) {
        self.save(&self.backup_directory());
        self.restart().await;
    }

    /// Starts the server with the files of [`back_up`](Self::back_up). It keeps its identifier and its timeline.
    pub async fn restore(&mut self) {
        self.kill();
        fs::remove_dir_all(self.data()).expect("the files can be removed");
        fs::rename(self.backup_directory(), self.data()).expect("there is a backup");
        self.restart().await;
    }

    /// Kills the server and starts it on a new timeline, like a standby that has the whole log and the slots.
    pub async fn restart_on_new_timeline(&mut self) {
        self.kill();
        fs::write(self.data().join("recovery.signal"), "").expect("the file can be written");
        self.settings.push("restore_command=false".to_owned());
        self.restart().await;
    }

    /// Asks this user for a password from the next start on.
    pub fn ask_for_password(&self, user: &str) {
        let file = self.data().join("pg_hba.conf");
        let others = fs::read_to_string(&file).expect("the rules can be read");
        let rules = format!("host all {user} 127.0.0.1/32 scram-sha-256\n{others}");
        fs::write(&file, rules).expect("the rules can be written");
    }

    /// Writes a file in the data directory that only the server can read.
    pub fn write_file(&self, name: &str, content: &[u8]) {
        let file = self.data().join(name);
        fs::write(&file, content).expect("the file can be written");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).expect("it is ours");
        if let Some((user, group)) = other_user() {
            chown(&file, Some(user), Some(group)).expect("root can change owners");
        }
    }

    /// Drops all data, and starts again as a standby of the other server, with the physical slot `standby` there.
    pub async fn follow(&mut self, primary: &Self) {
        self.kill();
        fs::remove_dir_all(self.data()).expect("the files can be removed");
        let mut backup = self.command("pg_basebackup");
        backup.args(["--write-recovery-conf", "--create-slot", "--slot=standby"]);
        backup.args(["--checkpoint=fast", "--no-sync", "--dbname", &primary.url()]);
        let copied = backup.arg("-D").arg(self.data()).output();
        let copied = copied.expect("pg_basebackup can be started");
        assert!(
            copied.status.success(),
            "{}",
            String::from_utf8_lossy(&copied.stderr)
        );
        self.restart().await;
    }

    /// Ends all processes of the server with SIGKILL.
    pub fn kill(&mut self) {
        if let Some(process) = self.process.take() {
            process.kill();
            let _ = fs::remove_file(self.data().join("postmaster.pid"));
        }
    }

    /// Kills the server, and copies its files to a new directory.
    pub fn save(&mut self, copy: &Path) {
        self.kill();
        copy_directory(&self.data(), copy);
    }

    /// Starts a server with a copy from [`save`](Self::save), which is much faster than a new one.
    pub async fn start_from(copy: &Path, settings: &[&str]) -> Self {
        let mut postgres = Self {
            directory: tempfile::tempdir().expect("a temporary directory can be created"),
            port: next_port(),
            settings: Vec::new(),
            process: None,
        };
        if let Some((user, group)) = other_user() {
            chown(postgres.directory.path(), Some(user), Some(group))
                .expect("root can change owners");
        }
        copy_directory(copy, &postgres.data());
        postgres.restart_with(settings).await;
        postgres
    }

    /// A client program, such as `psql`.
    pub fn program(&self, name: &str) -> PathBuf {
        programs().join(name)
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn url(&self) -> String {
        format!(
            "postgres://postgres@127.0.0.1:{}/postgres?sslmode=disable",
            self.port
        )
    }

    pub fn source(&self, database: &str) -> Source {
        Source {
            hosts: vec![Host {
                name: "127.0.0.1".to_owned(),
                port: self.port,
            }],
            target: Target::Any,
            slot: None,
            database: database.to_owned(),
            user: "postgres".to_owned(),
            password: None,
            tls: TlsSettings {
                mode: TlsMode::Disable,
                ..TlsSettings::default()
            },
            application: "test".to_owned(),
            connect_limit: Duration::from_secs(10),
            quiet_timeout: Duration::from_secs(10),
            pin: None,
            outbound: OutboundClient::new(AllowedNetworks::loopback())
                .expect("the settings are valid"),
        }
    }

    pub async fn session(&self) -> Session {
        Session::connect(&self.source("postgres"))
            .await
            .expect("PostgreSQL accepts connections")
    }

    fn data(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    fn backup_directory(&self) -> PathBuf {
        self.directory.path().join("backup")
    }

    fn log_file(&self) -> PathBuf {
        self.directory.path().join("log")
    }

    fn last_log_lines(&self, count: usize) -> String {
        let log = fs::read_to_string(self.log_file()).unwrap_or_default();
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(count)..].join("\n")
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(programs().join(program));
        command
            .current_dir(self.directory.path())
            .stdin(Stdio::null());
        if let Some((user, group)) = other_user() {
            command.uid(user).gid(group);
        }
        command
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!(
                "the log of PostgreSQL ends with:\n{}",
                self.last_log_lines(20)
            );
        }
        self.kill();
    }
}

/// Writes the log to a file. The receiver is notified when the server accepts connections.
fn keep_log(
    log: ChildStderr,
    file: PathBuf,
    ready_line: &'static str,
) -> (JoinHandle<()>, oneshot::Receiver<()>) {
    let (sender, ready) = oneshot::channel();
    let mut sender = Some(sender);
    let file = fs::File::options().create(true).append(true).open(file);
    let mut file = file.expect("the log can be written");
    let reader = std::thread::spawn(move || {
        for line in BufReader::new(log).split(b'\n').map_while(Result::ok) {
            let line = String::from_utf8_lossy(&line);
            let _ = writeln!(file, "{line}");
            if line.contains(ready_line)
                && let Some(sender) = sender.take()
            {
                let _ = sender.send(());
            }
        }
    });
    (reader, ready)
}

/// Keeps the owners of the files.
fn copy_directory(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(
        copied.is_ok_and(|status| status.success()),
        "cannot copy {}",
        from.display()
    );
}

fn children(parent: u32) -> Vec<Pid> {
    let parent = format!("PPid:\t{parent}\n");
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let children = processes.filter_map(|entry| {
        let status = fs::read_to_string(entry.path().join("status")).ok()?;
        let id = entry.file_name().to_str()?.parse().ok()?;
        status.contains(&parent).then(|| Pid::from_raw(id))?
    });
    children.collect()
}

/// The programs in `PG_BIN`, or else those of the newest version.
fn programs() -> PathBuf {
    if let Some(directory) = std::env::var_os("PG_BIN") {
        return directory.into();
    }
    let versions = fs::read_dir(PROGRAMS).unwrap_or_else(|error| {
        panic!(
            "{PROGRAMS}: {error}: install PostgreSQL, for example with `apt-get install postgresql`"
        )
    });
    let versions =
        versions.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<u32>().ok());
    let newest = versions.max().expect("there is a version of PostgreSQL");
    Path::new(PROGRAMS).join(newest.to_string()).join("bin")
}

/// Ids of the user and the group for the server, if this process runs as root.
fn other_user() -> Option<(u32, u32)> {
    if !rustix::process::getuid().is_root() {
        return None;
    }
    let users = fs::read_to_string("/etc/passwd").expect("the users can be read");
    let mut found = users
        .lines()
        .filter_map(|line| line.strip_prefix(USER)?.strip_prefix(':'));
    let mut fields = found
        .next()
        .expect("there is a user for PostgreSQL")
        .split(':')
        .skip(1);
    let mut number = || fields.next()?.parse().ok();
    Some((number()?, number()?))
}
