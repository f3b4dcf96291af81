import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { useClusterName } from '../api/health';
import { curl } from '../format/curl';
import { visible } from '../format/text';
import { useStore } from '../store';
import { Command } from '../ui/Command';
import { Dialog } from '../ui/Dialog';
import { Failure } from '../ui/Failure';
import { Form } from '../ui/Form';
import { Loading } from '../ui/Loaded';
import { Notice } from '../ui/Notice';
import { type Change, openChange } from './change';
import { type Preview, useChangeSteps } from './useChangeSteps';

const close = () => openChange.set(null);

export function ChangeDialog() {
  const change = useStore(openChange);
  return change && <Steps key={change.title} change={change} />;
}

function Steps({ change }: { change: Change }) {
  const steps = useChangeSteps(change);
  const { preview, error, isBusy } = steps;
  return (
    <Dialog title={change.title} onClose={close}>
      {error && <Failure error={error} />}
      {change.fields ? (
        // The form stays in the document during the preview, so that "Back" finds its values.
        <Form class="stack" hidden={preview !== null} onSubmit={steps.prepare}>
          {change.fields}
          <div class="row end">
            <button type="button" class="button" onClick={close}>
              Cancel
            </button>
            <button class="button primary" aria-disabled={isBusy}>
              Preview
            </button>
          </div>
        </Form>
      ) : (
        !preview && isBusy && <Loading />
      )}
      {preview && (
        <Confirmation
          change={change}
          preview={preview}
          isBusy={isBusy}
          onConfirm={() => steps.confirm(preview)}
          onBack={change.fields ? steps.back : close}
        />
      )}
    </Dialog>
  );
}

interface ConfirmationProps {
  change: Change;
  preview: Preview;
  isBusy: boolean;
  onConfirm: () => void;
  onBack: () => void;
}

function Confirmation({ change, preview, isBusy, onConfirm, onBack }: ConfirmationProps) {
  const [typed, setTyped] = useState('');
  const [typedCluster, setTypedCluster] = useState('');
  const cluster = useClusterName();
  const effect = useRef<HTMLDivElement>(null);
  // The focus goes to the preview, not to the button: pressing Enter twice must not confirm unread.
  useLayoutEffect(() => effect.current?.focus(), [preview]);

  const name = change.typedName && visible(change.typedName);
  const isDestructive = change.isDestructive || preview.plan.isDestructive;
  const isConfirmed = (!name || typed === name) && (!isDestructive || typedCluster === cluster);
  return (
    <Form class="stack" onSubmit={onConfirm}>
      <div class="stack" ref={effect} tabIndex={-1}>
        {preview.isRenewed && (
          <Notice tone="warning">
            Someone else has changed this since your preview. Nothing was sent. Check the new preview.
          </Notice>
        )}
        {preview.plan.effect}
      </div>
      <details>
        <summary>Show as curl</summary>
        <Command text={curl(preview.plan.call)} />
      </details>
      {isDestructive && (
        <label class="field">
          <span>
            Type the name of the cluster, <code>{cluster ?? 'which is still being read'}</code>
          </span>
          <input
            value={typedCluster}
            autocomplete="off"
            onInput={(event) => setTypedCluster(event.currentTarget.value)}
          />
        </label>
      )}
      {name && (
        <label class="field">
          <span>
            Type <code>{name}</code> to confirm
          </span>
          <input value={typed} autocomplete="off" onInput={(event) => setTyped(event.currentTarget.value)} />
        </label>
      )}
      <div class="row end">
        <button type="button" class="button" onClick={onBack}>
          {change.fields ? 'Back' : 'Cancel'}
        </button>
        <button
          class={`button ${isDestructive ? 'danger' : 'primary'}`}
          disabled={!isConfirmed}
          aria-disabled={isBusy}
        >
          {change.verb}
        </button>
      </div>
    </Form>
  );
}
