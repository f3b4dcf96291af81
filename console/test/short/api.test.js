import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { Cluster } from '../harness/cluster.js';

test('the types of the console are those of the OpenAPI document', async (t) => {
  const cluster = await Cluster.start({ nodes: 1 });
  t.after(() => cluster.stop());
  await promisify(execFile)(process.execPath, ['scripts/api-types.js', cluster.url, '--check']);
});
