import { Problem } from '../api/problem';
import { sentence } from '../format/text';
import { Notice } from './Notice';

export function Failure({ error, onRetry }: { error: Error; onRetry?: () => void }) {
  const problem = error instanceof Problem ? error : null;
  return (
    <Notice tone={problem?.status === 403 ? 'neutral' : 'critical'}>
      <p>
        {sentence(error.message)} {problem && advice(problem)}
      </p>
      {problem && <code class="muted">{problem.code}</code>}
      {onRetry && problem?.retryable && (
        <p>
          <button type="button" class="button" onClick={onRetry}>
            Try again
          </button>
        </p>
      )}
    </Notice>
  );
}

function advice(problem: Problem): string {
  if (problem.status === 403) return 'Ask an administrator for an access rule.';

  if (problem.status >= 500) return 'The overview shows whether nodes are down.';
  return '';
}
