import { type Bodies, get, path, type QueryParameters, withQuery, write } from './call';
import { send } from './send';

export type TopicRecord = Bodies['RecordBody'] & { size_bytes?: number; truncated?: boolean };

/** A key or a value that names a schema: its JSON, or why it cannot be decoded. */
export type Decoded = Bodies['DecodedBody'];

export interface Position {
  topic: string;
  partition: number;
  offset: number;
}

export const searchRecords = (topic: string, parameters: QueryParameters) =>
  get<Bodies['SearchBody']>(path`/v1/topics/${topic}/search`, { ...parameters, decode: true });

export const tailRecords = (topic: string, parameters: QueryParameters) =>
  get(path`/v1/topics/${topic}/tail`, { ...parameters, decode: true });

export const publishRecord = (topic: string, record: Bodies['NewRecord'], parameters: QueryParameters) =>
  write<Bodies['OutcomesBody']>('POST', withQuery(path`/v1/topics/${topic}/records`, parameters), [record]);

/** Reads the record at an offset, or the next one if compaction has removed it. */
export const readRecord = ({ topic, partition, offset }: Position) =>
  get<Bodies['FetchedBody']>(path`/v1/topics/${topic}/records`, {
    partition,
    offset,
    limit: 1,
    decode: true,
  });

export type Start = { offset: 'earliest' | 'latest' } | { time: string };

/** Finds out which offset a start stands for in a partition. */
export async function resolveOffset(
  topic: string,
  partition: number,
  start: Start,
): Promise<{ offset: number; highWatermark: number }> {
  const parameters = { partition, ...start, limit: 1, max_bytes: 1 };
  const fetched = await send(get<Bodies['FetchedBody']>(path`/v1/topics/${topic}/records`, parameters));
  return { offset: fetched.start_offset, highWatermark: fetched.high_watermark };
}
