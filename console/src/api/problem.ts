import type { Bodies } from './call';

type Facts = Pick<Bodies['ProblemBody'], 'code' | 'status' | 'detail' | 'definite' | 'retryable'>;

/** A failed request. */
export class Problem extends Error {
  readonly code: string;
  /** 0 if there was no response. */
  readonly status: number;
  /** Whether the request surely changed nothing. */
  readonly definite: boolean;
  readonly retryable: boolean;

  constructor(facts: Facts) {
    super(facts.detail);
    this.code = facts.code;
    this.status = facts.status;
    this.definite = facts.definite;
    this.retryable = facts.retryable;
  }

  static noResponse(): Problem {
    const detail = `the node at ${location.host} does not answer`;
    return new Problem({ code: 'NO_RESPONSE', status: 0, detail, definite: false, retryable: true });
  }

  /** A response without a problem document comes from a proxy. */
  static async from(response: Response): Promise<Problem> {
    const body = await response.json().catch(() => null);
    if (typeof body?.code === 'string') return new Problem(body);
    const { status } = response;
    const detail = `${location.host} answered with status ${status}`;
    return new Problem({
      code: `HTTP_${status}`,
      status,
      detail,
      definite: status < 500,
      retryable: status >= 500,
    });
  }
}

export function hasCode(error: unknown, code: string): boolean {
  return error instanceof Problem && error.code === code;
}

export function isRetryable(error: unknown): boolean {
  return error instanceof Problem && error.retryable;
}
