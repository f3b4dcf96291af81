import { QueryClientProvider } from '@tanstack/preact-query';
import { render } from 'preact';
import { clusterQuery } from './api/cluster';
import { queryClient } from './api/queries';
import { links } from './routing/links';
import { address, followLinks } from './routing/location';
import { SignInPage } from './session/SignInPage';
import { refusal } from './session/token';
import { applyTheme } from './shell/preferences';
import { Shell } from './shell/Shell';
import { useStore } from './store';

function Console() {
  const isRefused = useStore(refusal) !== null;
  const isBackFromIssuer = useStore(address).pathname === links.signedIn;
  // The pages are shown until a request is refused. Asking first would delay each of them.
  return isRefused || isBackFromIssuer ? <SignInPage /> : <Shell />;
}

// Almost every page needs this, and the node can work on it while the page is rendered.
void queryClient.prefetchQuery(clusterQuery);
applyTheme();
followLinks();
render(
  <QueryClientProvider client={queryClient}>
    <Console />
  </QueryClientProvider>,
  document.getElementById('console')!,
);
