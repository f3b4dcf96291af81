import { QueryClientProvider, useQuery } from '@tanstack/preact-query';
import { render } from 'preact';
import { queryClient } from './api/queries';
import { topicsQuery } from './api/topics';

function Topics() {
  const { data, error } = useQuery(topicsQuery);
  return (
    <main>
      <h1>Topics</h1>
      {error?.message}
      <ul>
        {data?.map((topic) => (
          <li key={topic.name}>{topic.name}</li>
        ))}
      </ul>
    </main>
  );
}

render(
  <QueryClientProvider client={queryClient}>
    <Topics />
  </QueryClientProvider>,
  document.getElementById('console')!,
);
