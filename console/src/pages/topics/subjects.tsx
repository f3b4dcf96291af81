import { useQuery } from '@tanstack/preact-query';
import { subjectQuery } from '../../api/subjects';
import { links } from '../../routing/links';

/** Whether a subject has a version that is not deleted. */
export function useHasSchema(subject: string): boolean {
  return useQuery(subjectQuery(subject)).data?.versions.some(({ deleted }) => !deleted) ?? false;
}

/** The subjects of a topic's keys and values that have a schema. */
export function useSubjects(topic: string): string[] {
  const names = [`${topic}-key`, `${topic}-value`] as const;
  const exists = [useHasSchema(names[0]), useHasSchema(names[1])];
  return names.filter((_, index) => exists[index]);
}

export function SubjectLinks({ subjects }: { subjects: string[] }) {
  return (
    <>
      {subjects.map((subject, index) => (
        <>
          {index > 0 && ' and '}
          <a href={links.subject(subject)}>{subject}</a>
        </>
      ))}
    </>
  );
}
