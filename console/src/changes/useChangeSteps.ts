import { useEffect, useState } from 'preact/hooks';
import { Problem } from '../api/problem';
import { queryClient } from '../api/queries';
import { send } from '../api/send';
import { navigate } from '../routing/location';
import { FormValues } from '../ui/Form';
import { announce } from '../ui/Toast';
import { type Change, changesMade, openChange, type Plan } from './change';

export interface Preview {
  form: FormValues;
  plan: Plan;
  /** Whether it replaces a preview whose basis has changed. */
  isRenewed: boolean;
}

/** Leads a change from its form through the preview to the request. */
export function useChangeSteps(change: Change) {
  const [preview, setPreview] = useState<Preview | null>(null);
  const [error, setError] = useState<Error | null>(null);
  const [isBusy, setBusy] = useState(false);

  function run(step: () => Promise<void>): void {
    if (isBusy) return;
    setBusy(true);
    setError(null);
    step()
      .catch(setError)
      .finally(() => setBusy(false));
  }

  function prepare(form: FormValues): void {
    run(async () => setPreview({ form, plan: await change.plan(form), isRenewed: false }));
  }

  function confirm({ form, plan }: Preview): void {
    run(async () => {
      const present = plan.basis === undefined ? plan : await change.plan(form);
      if (JSON.stringify(present.basis) !== JSON.stringify(plan.basis)) {
        return setPreview({ form, plan: present, isRenewed: true });
      }
      announce(plan.report(await send(plan.call).catch(explainUncertainty)));
      if (openChange.get() === change) openChange.set(null);
      if (plan.destination) navigate(plan.destination);
      changesMade.set(changesMade.get() + 1);
      void queryClient.invalidateQueries();
    });
  }

  function back(): void {
    setError(null);
    setPreview(null);
  }

  useEffect(() => {
    if (!change.fields) prepare(new FormValues());
  }, []);

  return { preview, error, isBusy, prepare, confirm, back };
}

function explainUncertainty(error: Error): never {
  if (error instanceof Problem && !error.definite) {
    error.message += '. The change may have been applied: check this before you repeat it';
  }
  throw error;
}
