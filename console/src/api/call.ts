import type { components } from './openapi';

/** The bodies of requests and responses, as the OpenAPI document names them. */
export type Bodies = components['schemas'];

/** A request to the HTTP API. It is plain data, so that it can be shown as a command before it is sent. */
export interface Call<Result = unknown> {
  method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  url: string;
  /** JSON text. */
  body?: string;
  /** Never set. It only carries the type of the response. */
  result?: Result;
}

export type QueryParameters = Record<string, string | number | boolean | null | undefined>;

export function get<Result>(path: string, parameters: QueryParameters = {}): Call<Result> {
  return { method: 'GET', url: withQuery(path, parameters) };
}

export function write<Result = unknown>(method: Call['method'], url: string, body?: object): Call<Result> {
  return { method, url, body: body && JSON.stringify(body) };
}

/** A template tag that percent-encodes each inserted name. */
export function path(parts: TemplateStringsArray, ...names: (string | number)[]): string {
  return String.raw(parts, ...names.map(encodeURIComponent));
}

/** Appends the parameters that have a value. */
export function withQuery(path: string, parameters: QueryParameters): string {
  const given = Object.entries(parameters).filter(([, value]) => value != null && value !== '');
  const query = new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
  return query ? `${path}?${query}` : path;
}
