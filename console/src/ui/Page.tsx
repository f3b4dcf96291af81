import type { ComponentChildren } from 'preact';
import { useEffect } from 'preact/hooks';
import { useClusterName } from '../api/health';
import { oneLine, visible } from '../format/text';

interface Props {
  title: string;
  /** The list that this page is an item of. */
  parent?: { title: string; href: string };
  status?: ComponentChildren;
  actions?: ComponentChildren;
  children: ComponentChildren;
}

export function Page({ title, parent, status, actions, children }: Props) {
  const cluster = useClusterName();
  useEffect(() => {
    document.title = [oneLine(title), parent?.title, cluster, 'Flotilla'].filter(Boolean).join(' · ');
  }, [title, parent?.title, cluster]);

  return (
    <>
      <div class="page-head">
        <div class="page-title">
          {parent && (
            <a class="page-parent" href={parent.href}>
              {parent.title}
            </a>
          )}
          <h1>{visible(title)}</h1>
          {status}
        </div>
        {actions && <div class="row">{actions}</div>}
      </div>
      {children}
    </>
  );
}
