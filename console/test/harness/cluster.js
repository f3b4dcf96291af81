import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { startDevServer } from '../../scripts/dev-server.js';
import { closeServer, stopProcess } from './processes.js';

export const BINARY = process.env.FLOTILLA;
/** The nodes use the 300 ports from this one. */
const BASE_PORT = Number(process.env.CONSOLE_BASE_PORT ?? 21_000);

/** Real nodes, run by `flotilla dev`. */
export class Cluster {
  /** The HTTP address of node 1. */
  url;
  /** Where the browser finds the console of node 1. With CONSOLE_FROM_DIST=1 it is the build in dist/. */
  origin;
  /** Sent with each request of the test itself. */
  key;
  #port;
  #directory;
  #children = [];
  #devServer;

  static async start({ nodes = 3, settings = {}, key } = {}) {
    const cluster = new Cluster();
    cluster.key = key;

    const options = Object.entries({ 'monitor.history_step_ms': 1_000, ...settings }).flatMap(
      ([name, value]) => ['--set', `${name}=${value}`],
    );
    await cluster.#launch(['--nodes', nodes, ...options]);

    cluster.url = cluster.origin = cluster.#urlOf(1);
    if (process.env.CONSOLE_FROM_DIST) {
      cluster.#devServer = await startDevServer(cluster.url, 0);
      cluster.origin = `http://127.0.0.1:${cluster.#devServer.address().port}`;
    }
    return cluster;
  }

  /** Calls the HTTP API, and returns the body of the response. Throws an error unless the status is 2xx. */
  call(method, path, body, headers) {
    return this.callNode(1, method, path, body, headers);
  }

  async callNode(node, method, path, body, headers = {}) {
    const authorization = this.key && { Authorization: `Bearer ${this.key}` };
    const request = {
      method,
      body: body && JSON.stringify(body),
      headers: { 'Content-Type': 'application/json', ...authorization, ...headers },
    };
    const response = await fetch(this.#urlOf(node) + path, request);
    const answer = await response.text();
    if (!response.ok || response.status === 207)
      throw new Error(`${method} ${path}: ${answer.slice(0, 500)}`);
    return answer && JSON.parse(answer);
  }

  get(path) {
    return this.call('GET', path);
  }

  createTopic(name, partitions = 1, config = {}) {
    return this.call('POST', '/v1/topics', { name, partitions, config });
  }

  publish(topic, records) {
    return this.call('POST', `/v1/topics/${topic}/records`, records);
  }

  /** Starts a command of the command line. It ends with the cluster at the latest. */
  spawn(...command) {
    return this.#spawn([...command, '--bootstrap', `127.0.0.1:${this.#port}`], 'ignore');
  }

  /** Runs a command of the command line, and returns its output. */
  run(...command) {
    return this.runWithInput('', ...command);
  }

  async runWithInput(input, ...command) {
    const child = this.#spawn([...command, '--bootstrap', `127.0.0.1:${this.#port}`], 'pipe');
    child.stdin.end(input);
    const [output, errors, [code]] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'exit'),
    ]);
    if (code !== 0) throw new Error(`flotilla ${command.join(' ')}: ${errors}`);
    return output;
  }

  async pidOf(node) {
    return Number(await readFile(join(this.#directory, `node-${node}.pid`), 'utf8'));
  }

  async killNode(node) {
    process.kill(await this.pidOf(node), 'SIGKILL');
  }

  restartNode(node) {
    this.#spawn(['server', '--config', join(this.#directory, `node-${node}.toml`)], 'ignore');
  }

  async stop() {
    if (this.#devServer) closeServer(this.#devServer);
    await Promise.all(this.#children.map((child) => stopProcess(child)));
    await rm(this.#directory, { recursive: true });
  }

  #urlOf(node) {
    return `http://127.0.0.1:${this.#port + (node - 1) * 10 + 2}`;
  }

  async #launch(options) {
    let log;
    // Another program may have one of the ports.
    for (let attempt = 0; attempt < 5; attempt++) {
      this.#port = BASE_PORT + randomInt(10) * 30;
      this.#directory = await mkdtemp(join(tmpdir(), 'flotilla-console-'));
      const child = this.#spawn(
        ['dev', '--base-port', this.#port, '--data-dir', this.#directory, ...options],
        ['ignore', 'pipe', 'pipe'],
      );
      log = text(child.stderr);
      if (await Promise.race([once(child.stdout, 'data'), once(child, 'exit').then(() => false)])) return;
      await rm(this.#directory, { recursive: true });
    }
    throw new Error(`no cluster started: ${await log}`);
  }

  #spawn(command, stdio) {
    if (!BINARY) throw new Error('set FLOTILLA to the path of the binary');
    const child = spawn(BINARY, command.map(String), { stdio });
    this.#children.push(child);
    return child;
  }
}
