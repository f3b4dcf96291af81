import { useQuery } from '@tanstack/preact-query';
import { testAccess } from '../../api/access';
import type { Bodies } from '../../api/call';
import { polled } from '../../api/queries';
import { sentence, visible } from '../../format/text';
import { navigate, useParameter, withParameters } from '../../routing/location';
import { Empty } from '../../ui/Empty';
import { Field, SelectField } from '../../ui/Field';
import { Form } from '../../ui/Form';
import { Loaded } from '../../ui/Loaded';
import { Notice } from '../../ui/Notice';
import { ACTIONS } from './changes';

export function AccessTest() {
  const test = {
    principal: useParameter('principal') || undefined,
    action: useParameter('action'),
    resource: useParameter('resource'),
  };
  return (
    <>
      <Form
        key={JSON.stringify(test)}
        class="selection"
        onSubmit={(form) =>
          navigate(
            withParameters({
              principal: form.text('principal'),
              action: form.text('action'),
              resource: form.text('resource'),
            }),
          )
        }
      >
        <Field label="Principal" name="principal" initial={test.principal} placeholder="You" />
        <SelectField
          label="Action"
          name="action"
          options={ACTIONS.map((action) => [action, action])}
          initial={test.action || ACTIONS[0]}
        />
        <Field label="Resource" name="resource" initial={test.resource} placeholder="topic:orders" required />
        <button class="button primary">Test</button>
      </Form>
      {test.resource ? (
        <Verdict test={test} />
      ) : (
        <Empty title="May a principal do this?">
          The answer names the rule that allows it, or says why none does.
        </Empty>
      )}
    </>
  );
}

function Verdict({ test }: { test: Bodies['AccessTestBody'] }) {
  return (
    <Loaded query={useQuery(polled(testAccess(test), false))}>
      {({ allowed, reason, rule }) => (
        <Notice tone={allowed ? 'good' : 'warning'}>
          <p>
            <strong>{allowed ? 'Allowed.' : 'Refused.'}</strong> {sentence(reason)}
          </p>
          {rule && <code>{visible(rule)}</code>}
        </Notice>
      )}
    </Loaded>
  );
}
