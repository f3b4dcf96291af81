import type { ComponentChildren } from 'preact';
import { Empty } from './Empty';

interface Tab {
  /** The last part of the address. It is empty for the first tab. */
  id: string;
  title: string;
  content: ComponentChildren;
}

/** Tabs are links, so each has its own address. */
export function Tabs({ base, current, tabs }: { base: string; current: string; tabs: Tab[] }) {
  const selected = tabs.find((tab) => tab.id === current);
  return (
    <>
      <nav class="tabs" aria-label="Views">
        {tabs.map((tab) => (
          <a
            key={tab.id}
            href={tab.id ? `${base}/${tab.id}` : base}
            aria-current={tab === selected ? 'page' : undefined}
          >
            {tab.title}
          </a>
        ))}
      </nav>
      <div class="stack" key={current}>
        {selected ? selected.content : <Empty title="No such view">Select one of the tabs above.</Empty>}
      </div>
    </>
  );
}
