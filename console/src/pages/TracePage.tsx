import { useQuery } from '@tanstack/preact-query';
import { traceAtQuery, traceByIdQuery } from '../api/traces';
import { counted } from '../format/numbers';
import { Timeline } from '../records/Timeline';
import { links } from '../routing/links';
import { navigate, useParameter, withParameters } from '../routing/location';
import { Empty } from '../ui/Empty';
import { Field } from '../ui/Field';
import { Form } from '../ui/Form';
import { Loaded } from '../ui/Loaded';
import { Page } from '../ui/Page';
import { Section } from '../ui/Section';

interface Subject {
  /** A message id, or a position. */
  message: string;
  topic: string;
  hours: string;
}

export function TracePage() {
  const subject = {
    message: useParameter('message'),
    topic: useParameter('topic'),
    hours: useParameter('hours'),
  };
  return (
    <Page title="Trace">
      <Form
        key={JSON.stringify(subject)}
        class="selection"
        onSubmit={(form) =>
          navigate(
            withParameters({
              message: form.text('message'),
              topic: form.text('topic'),
              hours: form.text('hours'),
            }),
          )
        }
      >
        <Field
          label="Message id or position"
          name="message"
          initial={subject.message}
          placeholder="order-101 or orders/0/17"
          required
        />
        <Field label="Topic" name="topic" initial={subject.topic} placeholder="All topics" />
        <Field
          label="Hours back"
          name="hours"
          type="number"
          min={1}
          initial={subject.hours}
          placeholder="24"
        />
        <button class="button primary">Trace</button>
      </Form>
      {subject.message ? (
        <Traces {...subject} />
      ) : (
        <Empty title="What happened to a message?">
          A trace shows when it was published, each delivery attempt, and its dead letters and redrives.
        </Empty>
      )}
    </Page>
  );
}

function Traces({ message, ...scope }: Subject) {
  const [, topic, partition, offset] = /^([\w.-]+)\/(\d+)\/(\d+)$/.exec(message) ?? [];
  const query = useQuery(
    topic
      ? traceAtQuery({ topic, partition: Number(partition), offset: Number(offset) })
      : traceByIdQuery(message, scope),
  );
  return (
    <Loaded query={query}>
      {({ messages, searched }) =>
        messages.length === 0 ? (
          <Empty title="No such message">
            {searched &&
              `Read ${counted(searched.records, 'record')} of ${counted(searched.topics, 'topic')}. `}
            {!!searched?.incomplete_topics.length &&
              `Not read completely: ${searched.incomplete_topics.join(', ')}. `}
            Name the topic, or go further back.
          </Empty>
        ) : (
          messages.map((trace) => (
            <Section
              title={`${trace.topic}/${trace.partition}/${trace.offset}`}
              actions={
                trace.stored && (
                  <a href={links.record(trace.topic, trace.partition, trace.offset)}>Show record</a>
                )
              }
            >
              <div class="card">
                <Timeline trace={trace} />
              </div>
            </Section>
          ))
        )
      }
    </Loaded>
  );
}
