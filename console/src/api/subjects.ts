import { type Bodies, get, path } from './call';
import { POLL_MS, polled, polledList } from './queries';

export type Subject = Bodies['RegistrySubjectBody'];
export type SubjectVersion = Bodies['SubjectVersionBody'];
export type RegistrySchema = Bodies['RegistrySchemaBody'];

export const subjectsQuery = polledList(
  '/v1/subjects',
  (page: Bodies['SubjectsBody']) => page.subjects,
  POLL_MS.list,
);

/** A subject that does not exist has no versions. */
export const subjectQuery = (name: string) => polled(get<Subject>(path`/v1/subjects/${name}`), POLL_MS.list);

/** An id never changes its meaning. */
export const schemaQuery = (id: number) => polled(get<RegistrySchema>(path`/v1/schemas/${id}`), false);
