import type { Subscription } from '../../api/subscriptions';
import { count } from '../../format/numbers';
import { oneLine } from '../../format/text';
import { links } from '../../routing/links';
import { Facts } from '../../ui/Facts';
import { Section } from '../../ui/Section';

/** What the filter and the decoding of a subscription have left out. */
export function FilterResults({ subscription }: { subscription: Subscription }) {
  const { name, topic, totals, filter_failure: failure, undecoded_keys: keys } = subscription;
  if (!totals || (subscription.config.filter === 'off' && !keys)) return null;
  return (
    <Section title="Filter and decoding">
      <Facts
        facts={{
          'Filtered out': count(totals.filtered),
          'Skipped because the filter failed': count(totals.undecided),
          'Last error': failure && (
            <>
              <a
                href={links.record(
                  failure.redriven ? `${name}_errors` : topic,
                  failure.partition,
                  failure.offset,
                )}
              >
                {failure.partition}/{failure.offset}
              </a>
              : {oneLine(failure.error)}
            </>
          ),
          'Keys passed on undecoded': Boolean(keys) && count(keys),
        }}
      />
    </Section>
  );
}

/** Sentences about the trial of a new filter, each after a space. Empty without one. */
export function trialReport({ filter_trial: trial }: Subscription): string {
  if (!trial) return '';
  const failed = trial.undecided + trial.unreadable;
  const total = trial.selected + trial.filtered + failed;
  const result = total
    ? ` The filter selects ${count(trial.selected)} of ${count(total)} recent records, and fails for ${count(failed)}.`
    : '';
  return result + trial.warnings.map((warning) => ` Warning: ${oneLine(warning)}.`).join('');
}
