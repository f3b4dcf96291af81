import { execFileSync, spawn } from 'node:child_process';
import { chmod, mkdtemp, readdir, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { listen, stopProcess } from './processes.js';
import { until } from './until.js';

const INSTALLATIONS = '/usr/lib/postgresql';
/** PostgreSQL refuses to run as root. This is the user `nobody`. */
const USER = process.getuid() === 0 ? { uid: 65534, gid: 65534 } : {};

/** Starts a PostgreSQL server whose changes can be captured. */
export async function startDatabase() {
  const programs = join(INSTALLATIONS, (await readdir(INSTALLATIONS)).at(-1), 'bin');
  const directory = await mkdtemp(join(tmpdir(), 'flotilla-database-'));
  await chmod(directory, 0o777);
  const options = { ...USER, cwd: directory };
  execFileSync(
    join(programs, 'initdb'),
    ['--auth=trust', '--username=postgres', '--no-sync', 'data'],
    options,
  );

  const port = await freePort();
  const settings = [
    'wal_level=logical',
    'listen_addresses=127.0.0.1',
    'unix_socket_directories=',
    `port=${port}`,
  ];
  const server = spawn(
    join(programs, 'postgres'),
    ['-D', 'data', ...settings.flatMap((setting) => ['-c', setting])],
    { ...options, stdio: 'ignore' },
  );
  const database = {
    urlOf: (user) => `postgres://${user}@127.0.0.1:${port}/postgres`,
    sql: (statements) =>
      execFileSync(join(programs, 'psql'), [database.urlOf('postgres'), '--set', 'ON_ERROR_STOP=on'], {
        input: statements,
        stdio: 'pipe',
      }),
    async stop() {
      await stopProcess(server, 'SIGQUIT');
      await rm(directory, { recursive: true });
    },
  };
  await until('the database accepts connections', () => database.sql('SELECT 1'));
  return database;
}

async function freePort() {
  const server = createServer();
  const { port } = new URL(await listen(server));
  server.close();
  return port;
}
