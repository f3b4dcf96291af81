import { Menu, Search } from 'lucide-preact';
import { useErrorBoundary, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { useClusterName } from '../api/health';
import { ChangeDialog } from '../changes/ChangeDialog';
import { links } from '../routing/links';
import { address } from '../routing/location';
import { parseRoute, type Route } from '../routing/route';
import { useStore } from '../store';
import { Empty } from '../ui/Empty';
import { Page } from '../ui/Page';
import { Toast } from '../ui/Toast';
import { Banners } from './Banners';
import { Palette } from './Palette';
import { sectionOf } from './sections';
import { ShortcutHelp, useShortcuts } from './shortcuts';
import { Sidebar } from './Sidebar';

export type Overlay = 'menu' | 'palette' | 'help' | null;

export function Shell() {
  const { pathname } = useStore(address);
  const route = parseRoute(pathname);
  const pageKey = `${route?.section}/${route?.name}`;
  const [overlay, setOverlay] = useState<Overlay>(null);
  const main = useRef<HTMLElement>(null);
  const cluster = useClusterName();
  useShortcuts(setOverlay);

  // A new page behaves like a new document: it begins at the top, and the keyboard continues there.
  const shownKey = useRef(pageKey);
  useLayoutEffect(() => {
    if (shownKey.current === pageKey) return;
    shownKey.current = pageKey;
    main.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [pageKey]);

  const close = () => setOverlay(null);
  return (
    <div class="shell">
      <header class="sidebar">
        <button type="button" class="button skip" onClick={() => main.current?.focus()}>
          Skip to content
        </button>
        <div class="sidebar-head">
          <a class="brand" href={links.overview}>
            <img src={links.icon} alt="" />
            <span class="cluster-name">
              <small>Flotilla</small> {cluster}
            </span>
          </a>
          <button type="button" class="button find" onClick={() => setOverlay('palette')}>
            <Search /> Go to… <kbd>Ctrl K</kbd>
          </button>
          <button
            type="button"
            class="icon-button menu"
            aria-label="Menu"
            aria-expanded={overlay === 'menu'}
            onClick={() => setOverlay(overlay ? null : 'menu')}
          >
            <Menu />
          </button>
        </div>
        <Sidebar
          current={sectionOf(route)}
          isOpen={overlay === 'menu'}
          onNavigate={close}
          onHelp={() => setOverlay('help')}
        />
      </header>
      <main ref={main} tabIndex={-1}>
        <Banners />
        <CurrentPage key={pageKey} route={route} />
        <Toast />
      </main>
      {overlay === 'palette' && <Palette onClose={close} />}
      {overlay === 'help' && <ShortcutHelp onClose={close} />}
      <ChangeDialog />
    </div>
  );
}

function CurrentPage({ route }: { route: Route | null }) {
  const [error] = useErrorBoundary((error) => console.error(error));
  const section = sectionOf(route);
  const Content = route?.name ? section?.itemPage : section?.page;
  if (error) {
    return (
      <Page title="Error">
        <Empty title="The console cannot show this page">
          Reload it. If this happens again, report: {String(error)}
        </Empty>
      </Page>
    );
  }
  if (!route || !Content) {
    return (
      <Page title="Not found">
        <Empty title="No page has this address">
          Go to the <a href={links.overview}>overview</a>.
        </Empty>
      </Page>
    );
  }
  return <Content {...route} />;
}
