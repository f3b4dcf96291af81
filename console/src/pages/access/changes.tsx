import { changeRules, listRules, previewRules, type Right } from '../../api/access';
import { send } from '../../api/send';
import type { Change } from '../../changes/change';
import { visible } from '../../format/text';
import { Field, SelectField } from '../../ui/Field';
import { Notice } from '../../ui/Notice';

export const ACTIONS = ['consume', 'publish', 'describe', 'create', 'alter', 'delete', 'own', 'use'];

const RULE_ACTIONS = [...ACTIONS, 'all'];
/** Begins the action of a rule that denies. */
const DENY = 'deny-';

const RIGHT: Right = { action: 'alter', resource: 'access' };

export const grant: Change = {
  verb: 'Grant',
  title: 'Grant a right',
  right: RIGHT,
  fields: (
    <>
      <Field
        label="Principal"
        name="principal"
        hint="key:NAME, token:NAME, certificate:NAME, scope:SCOPE, anonymous or *"
        required
      />
      <SelectField
        label="Action"
        name="action"
        options={[...RULE_ACTIONS, ...RULE_ACTIONS.map((action) => DENY + action)].map((one) => [one, one])}
        initial={ACTIONS[0]}
      />
      <Field
        label="Resource"
        name="resource"
        hint="topic:NAME, group:NAME, transaction:ID, job:NAME, service:TYPE, connector:NAME, secret:NAME, cluster or access. In a name, * matches anything."
        required
      />
    </>
  ),
  async plan(form) {
    const rule = ['principal', 'action', 'resource'].map((field) => form.text(field)).join(' ');
    if (await exists(rule)) throw new Error('this rule exists already');
    const { warnings, stops } = await send(previewRules({ grant: [rule] }));
    return {
      effect: (
        <>
          <p>
            The rule <code>{visible(rule)}</code> applies at once, on all nodes and in all interfaces.
          </p>
          {rule.includes('*') && (
            <Notice tone="warning">The * also matches names that do not exist yet.</Notice>
          )}
          {isDenial(rule) && <Notice tone="warning">It overrides all rules that allow this action.</Notice>}
          {stops.map(stopNotice)}
          {warnings.map((warning) => (
            <Notice key={warning} tone="warning">
              {visible(warning)}
            </Notice>
          ))}
        </>
      ),
      call: changeRules({ grant: [rule] }),
      report: () => `Granted ${rule}.`,
    };
  },
};

export function revocation(rule: string): Change {
  return {
    verb: 'Revoke',
    title: `Revoke ${rule}`,
    right: RIGHT,
    isDestructive: true,
    async plan() {
      if (!(await exists(rule))) throw new Error('someone else has revoked this rule already');
      const { stops } = await send(previewRules({ revoke: [rule] }));
      return {
        effect: (
          <>
            {isDenial(rule) ? (
              <p>
                Requests that <code>{visible(rule)}</code> denies can be allowed by other rules from now on.
              </p>
            ) : (
              <p>
                Requests that only <code>{visible(rule)}</code> allows are refused from now on. This can
                include your own.
              </p>
            )}
            {stops.map(stopNotice)}
          </>
        ),
        call: changeRules({ revoke: [rule] }),
        report: () => `Revoked ${rule}.`,
      };
    },
  };
}

function isDenial(rule: string): boolean {
  return rule.includes(` ${DENY}`);
}

function stopNotice({ kind, name, owner, reason }: Record<'kind' | 'name' | 'owner' | 'reason', string>) {
  return (
    <Notice key={`${kind} ${name}`} tone="warning">
      {visible(`The ${kind} ${name} will stop, because it belongs to ${owner} and ${reason}.`)}
    </Notice>
  );
}

async function exists(rule: string): Promise<boolean> {
  return (await send(listRules)).rules.includes(rule);
}
