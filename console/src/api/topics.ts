import { type Bodies, type Call, get, path, withQuery, write } from './call';
import { POLL_MS, polled, polledList } from './queries';

export type Topic = Bodies['Topic'];
export type Schema = Bodies['SchemaBody'];

export const isInternal = (topic: string) => topic.startsWith('_flotilla.');

export const topicsQuery = polledList(
  '/v1/topics',
  (page: Bodies['TopicsBody']) => page.topics,
  POLL_MS.list,
);

export const describeTopic = (name: string) => get<Topic>(path`/v1/topics/${name}`);
export const topicQuery = (name: string) => polled(describeTopic(name), POLL_MS.list);

export const createTopic = (topic: Bodies['NewTopicBody']) => write('POST', '/v1/topics', topic);
export const changeTopic = (name: string, change: Bodies['TopicChangeBody']) =>
  write<Topic>('PATCH', path`/v1/topics/${name}`, change);
export const deleteTopic = (name: string) => write('DELETE', path`/v1/topics/${name}`);

export const schemasQuery = (topic: string) =>
  polled(get<Bodies['SchemasBody']>(path`/v1/topics/${topic}/schemas`), POLL_MS.list);

/** The node refuses the call if `latestVersion` is no longer the latest version. */
export function registerSchema(
  topic: string,
  schema: string,
  latestVersion: number,
): Call<Bodies['RegisteredBody']> {
  const url = withQuery(path`/v1/topics/${topic}/schemas`, { latest_version: latestVersion });
  return { method: 'POST', url, body: schema };
}
