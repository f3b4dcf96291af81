import { useQuery } from '@tanstack/preact-query';
import { useState } from 'preact/hooks';
import { type Quota, quotasQuery, type QuotaUse, usageQuery } from '../../api/quotas';
import { ChangeButton } from '../../changes/ChangeButton';
import { visible } from '../../format/text';
import { actionsColumn, type Column, numberColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Meter } from '../../ui/Meter';
import { Notice } from '../../ui/Notice';
import { Section } from '../../ui/Section';
import { quotaChange, quotaDeletion } from './quotaChanges';
import { amount, limitOf, LIMITS } from './quotaLimits';

const NEARLY_FULL = 0.9;

const USE_COLUMNS: Column<QuotaUse>[] = [
  { title: 'Quota', value: (use) => limitOf(use.quota).title },
  { title: 'Used', value: (use) => use.used, cell: (use) => <Used use={use} /> },
  { title: 'Set by', value: (use) => use.set_by, layout: 'wrap' },
  { title: 'Applies to', value: (use) => (use.per_node ? 'each node' : 'the cluster') },
];

export function Quotas() {
  const [principal, setPrincipal] = useState<string>();
  const columns: Column<Quota>[] = [
    { title: 'Principal', value: (quota) => quota.principal, layout: 'wrap' },
    ...LIMITS.map((limit) =>
      numberColumn(
        limit.title.replace(' per second', '/s'),
        (quota: Quota) => quota.limits[limit.key],
        (value) => amount(limit, value),
      ),
    ),
    actionsColumn((quota) => (
      <>
        {!quota.principal.endsWith('*') && (
          <button type="button" class="button small" onClick={() => setPrincipal(quota.principal)}>
            Show use
          </button>
        )}
        <ChangeButton look="small" change={quotaChange(quota)} />
        <ChangeButton look="small" change={quotaDeletion(quota)} />
      </>
    )),
  ];
  return (
    <>
      <Loaded query={useQuery(quotasQuery)}>
        {({ quotas }) => (
          <>
            {quotas.map(
              ({ principal, warning }) =>
                warning && (
                  <Notice key={principal} tone="warning">
                    Quota of <code>{visible(principal)}</code>: {warning}.
                  </Notice>
                ),
            )}
            <Table
              label="Quotas"
              rows={quotas}
              columns={columns}
              rowKey={(quota) => quota.principal}
              tools={<ChangeButton change={quotaChange()} />}
              empty={
                <Empty title="No quotas" command="flotilla quota set key:billing --stored-bytes 50GiB">
                  A quota limits the throughput, connections, partitions and storage of one principal.
                </Empty>
              }
            />
          </>
        )}
      </Loaded>
      <Usage principal={principal} />
    </>
  );
}

function Usage({ principal }: { principal?: string }) {
  return (
    <Loaded query={useQuery(usageQuery(principal))}>
      {(usage) => (
        <Section title={`Use of ${visible(usage.principal)}`}>
          {usage.administrator && <p class="muted">No quota applies to an administrator.</p>}
          {usage.missing_nodes.length > 0 && (
            <Notice tone="warning">
              The use can be higher, because these nodes did not report: {usage.missing_nodes.join(', ')}.
            </Notice>
          )}
          <Table
            id="use"
            label="Use"
            rows={usage.uses}
            columns={USE_COLUMNS}
            rowKey={(use) => use.quota}
            empty={<Empty title="No use" />}
          />
        </Section>
      )}
    </Loaded>
  );
}

function Used({ use }: { use: QuotaUse }) {
  const limit = limitOf(use.quota);
  if (use.limit == null) return <>{amount(limit, use.used)}</>;
  const share = use.used / use.limit;
  const label = `${amount(limit, use.used)} of ${amount(limit, use.limit)}`;
  return <Meter share={share} label={label} tone={share >= NEARLY_FULL ? 'warning' : 'neutral'} />;
}
