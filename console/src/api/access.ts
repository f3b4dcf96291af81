import { type Bodies, get, write } from './call';
import { POLL_MS, polled } from './queries';

export interface Right {
  action: 'publish' | 'consume' | 'describe' | 'create' | 'alter' | 'delete';
  resource: string;
}

export type Verdict = Bodies['AccessAnswerBody'];

/** Without a principal, it tests the caller. */
export const testAccess = (test: Bodies['AccessTestBody']) =>
  write<Verdict>('POST', '/v1/access/tests', test);

export const rightQuery = (right: Right) => ({
  ...polled(testAccess(right), false),
  staleTime: POLL_MS.list,
});

/** Any test tells who the caller is. */
export const callerQuery = rightQuery({ action: 'describe', resource: 'cluster' });

export const listRules = get<Bodies['RulesBody']>('/v1/access/rules');
export const rulesQuery = polled(listRules, POLL_MS.list);
export const changeRules = (change: Bodies['RuleChangesBody']) => write('PATCH', '/v1/access/rules', change);
/** Changes nothing. */
export const previewRules = (change: Bodies['RuleChangesBody']) =>
  write<Bodies['AccessPreviewBody']>('POST', '/v1/access/previews', change);

export const keysQuery = polled(get<Bodies['KeysBody']>('/v1/access/keys'), POLL_MS.list);
