import { setTimeout as pause } from 'node:timers/promises';

/** Generous, because the tests also run on busy machines. It matters only if a test fails. */
export const LIMIT_MS = 60_000;

/** Polls until `probe` returns a truthy value, and returns it. An error of the probe counts as "not yet". */
export async function until(description, probe) {
  const deadline = Date.now() + LIMIT_MS;
  let cause;
  while (Date.now() < deadline) {
    try {
      const value = await probe();
      if (value) return value;
    } catch (error) {
      cause = error;
    }
    await pause(100);
  }
  throw new Error(`timed out waiting until ${description}`, { cause });
}
