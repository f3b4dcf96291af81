import type { Trace } from '../api/traces';
import { duration } from '../format/numbers';
import { oneLine, sentence } from '../format/text';
import { links } from '../routing/links';
import { OutcomeBadge, StateBadge, StatusBadge } from '../ui/Badge';
import { Facts } from '../ui/Facts';
import { Time } from '../ui/Time';

type Step = Trace['timeline'][number];

/** What happened to one message, in each subscription of its topic. */
export function Timeline({ trace }: { trace: Trace }) {
  return (
    <div class="stack">
      {trace.subscriptions.length > 0 && (
        <div class="row wide-gaps">
          {trace.subscriptions.map(({ subscription, state }) => (
            <span key={subscription}>
              <a href={links.subscription(subscription)}>{subscription}</a> <StateBadge state={state} />
            </span>
          ))}
        </div>
      )}
      {trace.service && (
        <p>
          <a href={links.service(trace.service.to)}>{trace.service.to}</a>{' '}
          <StateBadge state={trace.service.state} />
        </p>
      )}
      {trace.capture && (
        <Facts
          facts={{
            Table: trace.capture.table,
            Operation: trace.capture.operation,
            Transaction: trace.capture.transaction,
            LSN: trace.capture.lsn,
          }}
        />
      )}
      <ol class="timeline">
        {trace.timeline.map((step) => (
          <li>
            <span class="muted">
              <Time at={step.at} precision="milliseconds" />
            </span>
            <StepSummary step={step} />
            {step.detail && <code class="muted">{oneLine(step.detail, 1_000)}</code>}
          </li>
        ))}
      </ol>
      {trace.remarks.map((remark) => (
        <p class="muted">{sentence(remark)}</p>
      ))}
    </div>
  );
}

function StepSummary({ step }: { step: Step }) {
  const [topic, partition, offset] = step.position?.split('/') ?? [];
  return (
    <div>
      <strong>
        {step.event.replaceAll('-', ' ')} {step.attempt}
      </strong>
      {step.subscription && ` in ${step.subscription}`}{' '}
      {step.event === 'attempt' && (
        <>
          {step.status == null ? <OutcomeBadge detail={step.detail} /> : <StatusBadge status={step.status} />}{' '}
          {duration(step.duration_ms)}
        </>
      )}
      {topic && offset && (
        <a href={links.record(topic, Number(partition), Number(offset))}>{step.position}</a>
      )}
    </div>
  );
}
