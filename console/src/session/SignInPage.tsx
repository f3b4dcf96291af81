import { useQuery } from '@tanstack/preact-query';
import { useEffect, useState } from 'preact/hooks';
import { useClusterName } from '../api/health';
import { queryClient } from '../api/queries';
import { settingsQuery } from '../api/settings';
import { sentence } from '../format/text';
import { links } from '../routing/links';
import { address, redirect } from '../routing/location';
import { Failure } from '../ui/Failure';
import { Field } from '../ui/Field';
import { Form } from '../ui/Form';
import { Loading } from '../ui/Loaded';
import { Notice } from '../ui/Notice';
import { beginOidc, finishOidc } from './oidc';
import { signIn } from './signIn';
import { refusal, setToken, token } from './token';

/** Takes the place of every page while the cluster refuses the caller. The address stays, so the page returns. */
export function SignInPage() {
  const oidc = useQuery(settingsQuery).data?.oidc;
  const [endReason] = useState(() => token.get() && refusal.get());
  const [error, setError] = useState<Error | null>(null);
  const [isReturning, setReturning] = useState(address.get().pathname === links.signedIn);

  const cluster = useClusterName();
  useEffect(() => {
    document.title = ['Sign in', cluster, 'Flotilla'].filter(Boolean).join(' · ');
  }, [cluster]);

  useEffect(() => {
    if (isReturning)
      returnFromIssuer()
        .catch(setError)
        .finally(() => setReturning(false));
  }, []);

  return (
    <main class="sign-in">
      <div class="card stack">
        <h1 class="brand">
          <img src={links.icon} alt="" /> Sign in to Flotilla
        </h1>
        {cluster && (
          <p>
            Cluster <strong>{cluster}</strong>
          </p>
        )}
        {error ? (
          <Failure error={error} />
        ) : (
          endReason && <Notice tone="warning">Your session has ended. {sentence(endReason)}</Notice>
        )}
        {isReturning ? (
          <Loading />
        ) : (
          <>
            {oidc && (
              <button type="button" class="button primary" onClick={() => beginOidc(oidc).catch(setError)}>
                Sign in with {new URL(oidc.issuer).host}
              </button>
            )}
            <Form class="stack" onSubmit={(form) => signIn(form.text('credential')).catch(setError)}>
              <Field
                label="API key or token"
                name="credential"
                type="password"
                hint="It is kept in this tab only, until you close it."
                required
              />
              <button class={oidc ? 'button' : 'button primary'}>Sign in</button>
            </Form>
          </>
        )}
      </div>
    </main>
  );
}

async function returnFromIssuer(): Promise<void> {
  const callback = address.get();
  setToken(null);
  refusal.set('');
  // The code must not stay in the history of the browser.
  redirect(links.overview);
  const { oidc } = await queryClient.fetchQuery(settingsQuery);
  if (!oidc) throw new Error('this node has no issuer for the console: set console.oidc_issuer');
  const { accessToken, returnTo } = await finishOidc(oidc, callback);
  redirect(returnTo);
  await signIn(accessToken);
}
