import type { Position, TopicRecord } from '../api/records';
import { headerOf } from './payload';

/** Where the message of a dead letter was published, or null for any other record. */
export function originOf(record: TopicRecord): Position | null {
  const topic = headerOf(record, 'dead-letter-topic');
  const partition = Number(headerOf(record, 'dead-letter-partition'));
  const offset = Number(headerOf(record, 'dead-letter-offset'));
  return topic && Number.isInteger(partition) && Number.isInteger(offset)
    ? { topic, partition, offset }
    : null;
}

export const reasonOf = (record: TopicRecord) => headerOf(record, 'dead-letter-reason') ?? '';

/** The beginning of the endpoint's response. */
export const answerOf = (record: TopicRecord) => headerOf(record, 'dead-letter-answer') ?? '';
