import type { Right } from '../../api/access';
import { changeQuota, deleteQuota, listQuotas, type Quota } from '../../api/quotas';
import { send } from '../../api/send';
import type { Change } from '../../changes/change';
import { visible } from '../../format/text';
import { Facts } from '../../ui/Facts';
import { Field } from '../../ui/Field';
import { amount, type Limit, LIMITS, parseLimit } from './quotaLimits';

const RIGHT: Right = { action: 'alter', resource: 'access' };

/** Changes the given quota, or asks for a principal. */
export function quotaChange(shown?: Quota): Change {
  return {
    verb: shown ? 'Change' : 'Add quota',
    title: shown ? `Change the quota of ${shown.principal}` : 'Add a quota',
    right: RIGHT,
    fields: (
      <>
        {!shown && (
          <Field
            label="Principal"
            name="principal"
            hint="key:NAME, token:NAME, certificate:NAME, anonymous, or a default such as token:* or *"
            required
          />
        )}
        {LIMITS.map(({ key, title, isSize }) => (
          <Field
            key={key}
            label={title}
            name={key}
            initial={shown?.limits[key]?.toString()}
            hint={isSize ? 'In bytes, or with a unit: 10MiB' : undefined}
          />
        ))}
      </>
    ),
    async plan(form) {
      const principal = shown?.principal ?? form.text('principal');
      const wanted = Object.fromEntries(
        LIMITS.map((limit) => [limit.key, parseLimit(limit, form.text(limit.key))]),
      );
      const present = await limitsOf(principal);
      const changed = LIMITS.filter(({ key }) => wanted[key] !== (present[key] ?? null));
      if (changed.length === 0) throw new Error('this changes no limit');
      const show = (limit: Limit, value?: number | null) =>
        value == null ? 'no limit' : amount(limit, value);
      const facts = changed.map((limit) => [
        limit.title,
        `from ${show(limit, present[limit.key])} to ${show(limit, wanted[limit.key])}`,
      ]);
      return {
        effect: (
          <>
            <p>
              The quota of <code>{visible(principal)}</code> applies at once, also to open connections.
            </p>
            <Facts facts={Object.fromEntries(facts)} />
          </>
        ),
        basis: present,
        call: changeQuota(principal, wanted),
        report: () => `Set the quota of ${principal}.`,
      };
    },
  };
}

export function quotaDeletion({ principal }: Quota): Change {
  return {
    verb: 'Delete',
    title: `Delete the quota of ${principal}`,
    right: RIGHT,
    isDestructive: true,
    plan: async () => ({
      effect: (
        <p>
          The limits of <code>{visible(principal)}</code> are removed. Those of a more general quota apply
          instead.
        </p>
      ),
      basis: await limitsOf(principal),
      call: deleteQuota(principal),
      report: () => `Deleted the quota of ${principal}.`,
    }),
  };
}

async function limitsOf(principal: string): Promise<Quota['limits']> {
  return (await send(listQuotas)).quotas.find((quota) => quota.principal === principal)?.limits ?? {};
}
