import type { Call } from '../api/call';
import { readEvents } from '../api/events';
import { isRetryable, Problem } from '../api/problem';
import type { TopicRecord } from '../api/records';
import { open } from '../api/send';
import { refusal } from '../session/token';

const RECONNECT_MS = 1_000;
/** The node sends a comment every 15 seconds. A longer silence means a dead connection, for example after sleep. */
const SILENCE_MS_MAX = 40_000;
/** Nobody can read more than this, and following a busy topic completely would load the cluster and the browser. */
const RECORDS_PER_SECOND_MAX = 1_000;
const CHARACTERS_PER_SECOND_MAX = 16 << 20;

export interface TailListener {
  onRecord(record: TopicRecord): void;
  onConnection(state: 'connected' | 'reconnecting'): void;
  /** Records arrived too fast. The tail continues at the end of the topic. */
  onSkip(): void;
}

/** Follows a topic with `fetch`, because `EventSource` would need the token in the URL. */
export class Tail {
  #lastEventId: string | undefined;

  constructor(
    private readonly call: Call,
    private readonly listener: TailListener,
  ) {}

  /** Runs until it is cancelled, or fails with an error that a retry cannot solve. It can be run again to continue. */
  async run(cancel: AbortSignal): Promise<void> {
    while (!cancel.aborted) {
      try {
        await this.#read(cancel);
      } catch (error) {
        if (cancel.aborted) return;
        if (error instanceof Problem && error.status === 401) refusal.set(error.message);
        if (error instanceof Problem && !isRetryable(error)) throw error;
        this.listener.onConnection('reconnecting');
      }
      await new Promise((resolve) => setTimeout(resolve, RECONNECT_MS));
    }
  }

  async #read(cancel: AbortSignal): Promise<void> {
    const connection = new AbortController();
    const watch = () => setTimeout(() => connection.abort(), SILENCE_MS_MAX);
    let watchdog = watch();
    try {
      const headers: HeadersInit = this.#lastEventId ? { 'Last-Event-ID': this.#lastEventId } : {};
      const response = await open(this.call, AbortSignal.any([cancel, connection.signal]), headers);
      this.listener.onConnection('connected');
      await this.#deliver(response, () => {
        clearTimeout(watchdog);
        watchdog = watch();
      });
    } finally {
      clearTimeout(watchdog);
      connection.abort();
    }
  }

  async #deliver(response: Response, onActivity: () => void): Promise<void> {
    let second = { startMs: -Infinity, records: 0, characters: 0 };
    for await (const { id, event, data = '' } of readEvents(response)) {
      onActivity();
      if (event === 'error') throw new Problem(JSON.parse(data));
      this.#lastEventId = id ?? this.#lastEventId;
      if (event !== 'record') continue;
      this.listener.onRecord(JSON.parse(data));

      if (performance.now() - second.startMs > 1_000)
        second = { startMs: performance.now(), records: 0, characters: 0 };
      second.records += 1;
      second.characters += data.length;
      if (second.records > RECORDS_PER_SECOND_MAX || second.characters > CHARACTERS_PER_SECOND_MAX) {
        this.#lastEventId = undefined;
        return this.listener.onSkip();
      }
    }
    throw Problem.noResponse();
  }
}
