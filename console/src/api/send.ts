import { BASE } from '../routing/base';
import { refusal, token } from '../session/token';
import { Store } from '../store';
import type { Call } from './call';
import { observeClock } from './clock';
import { observeMajority } from './majority';
import { Problem } from './problem';

/** Longer than the time limits of the node, so that the node's own error arrives first. */
const TIME_LIMIT_MS = 45_000;

/** What a proxy answers for a node that it cannot reach. */
const GATEWAY_CODES = ['HTTP_502', 'HTTP_503', 'HTTP_504'];

/** Whether the node has answered the latest request. */
export const nodeAnswers = new Store(true);

/** Sends a request and returns its result. Throws a `Problem` if it fails. */
export async function send<Result>(call: Call<Result>, cancel?: AbortSignal): Promise<Result> {
  const limit = AbortSignal.timeout(TIME_LIMIT_MS);
  const response = await open(call, cancel ? AbortSignal.any([cancel, limit]) : limit);
  const text = await response.text().catch(() => Promise.reject(Problem.noResponse()));
  return text ? JSON.parse(text) : (null as Result);
}

/** Sends a request and returns the response before its body has arrived. */
export async function open(
  call: Call,
  signal: AbortSignal,
  extraHeaders: HeadersInit = {},
): Promise<Response> {
  const headers = new Headers(extraHeaders);
  const sentToken = token.get();
  if (sentToken) headers.set('Authorization', `Bearer ${sentToken}`);
  if (call.body) headers.set('Content-Type', 'application/json');

  const sentAtMs = Date.now();
  const request = { method: call.method, body: call.body, headers, signal, cache: 'no-store' } as const;
  const response = await fetch(BASE + call.url, request).catch((error: Error) => {
    if (error.name === 'AbortError') throw error;
    nodeAnswers.set(false);
    throw Problem.noResponse();
  });
  const problem = response.ok ? null : await Problem.from(response);
  nodeAnswers.set(!GATEWAY_CODES.includes(problem?.code ?? ''));
  observeClock(response, sentAtMs);
  observeMajority(response);
  if (!problem) return response;

  // A late refusal of the previous token must not end the session of a new one.
  if (problem.status === 401 && sentToken === token.get()) refusal.set(problem.message);
  throw problem;
}
