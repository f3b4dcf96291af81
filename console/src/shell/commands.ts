import { useQuery } from '@tanstack/preact-query';
import { connectorsQuery } from '../api/connectors';
import { groupName, groupsQuery } from '../api/groups';
import { servicesQuery } from '../api/services';
import { subjectsQuery } from '../api/subjects';
import { kindOf, subscriptionsQuery } from '../api/subscriptions';
import { isInternal, topicsQuery } from '../api/topics';
import { openChange } from '../changes/change';
import { connectorCreation } from '../pages/connectors/changes';
import { queueCreation, subscriptionCreation } from '../pages/subscriptions/changes';
import { topicCreation } from '../pages/topics/changes';
import { links } from '../routing/links';
import { navigate } from '../routing/location';
import { isDark, theme, zone } from './preferences';
import { SECTIONS } from './sections';

const SHOWN_MAX = 30;

export interface PaletteCommand {
  title: string;
  kind: string;
  run: () => void;
}

const link = (kind: string, title: string, href: string): PaletteCommand => ({
  kind,
  title,
  run: () => navigate(href),
});

const ACTIONS: PaletteCommand[] = [
  ...[topicCreation, subscriptionCreation, queueCreation, connectorCreation].map((change) => ({
    kind: 'action',
    title: change.verb,
    run: () => openChange.set(change),
  })),
  {
    kind: 'action',
    title: 'Switch between light and dark theme',
    run: () => theme.set(isDark.get() ? 'light' : 'dark'),
  },
  {
    kind: 'action',
    title: 'Switch between local time and UTC',
    run: () => zone.set(zone.get() === 'utc' ? 'local' : 'utc'),
  },
];

/** The commands that contain all words of the input, best first. */
export function useCommands(input: string): { commands: PaletteCommand[]; isLoading: boolean } {
  const queries = [
    useQuery(topicsQuery),
    useQuery(groupsQuery),
    useQuery(subscriptionsQuery),
    useQuery(connectorsQuery),
    useQuery(servicesQuery),
    useQuery(subjectsQuery),
  ] as const;
  const [topics, groups, subscriptions, connectors, services, subjects] = queries;
  const all = [
    ...SECTIONS.map(({ title, href }) => link('page', title, href)),
    ...ACTIONS,
    ...(topics.data ?? [])
      .filter(({ name }) => !isInternal(name))
      .map(({ name }) => link('topic', name, links.topic(name))),
    ...(groups.data ?? []).map((line) => link('group', groupName(line), links.group(line.group))),
    ...(subscriptions.data ?? []).map((subscription) => {
      const kind = kindOf(subscription);
      return link(kind, subscription.name, links[kind](subscription.name));
    }),
    ...(connectors.data ?? []).map(({ name }) => link('connector', name, links.connector(name))),
    ...(services.data?.services ?? []).map(({ type }) => link('service', type, links.service(type))),
    ...(subjects.data ?? []).map(({ name }) => link('subject', name, links.subject(name))),
  ];
  const isLoading = queries.some((query) => query.isPending);
  const wanted = input.trim().toLowerCase();
  if (!wanted) return { commands: all.slice(0, SHOWN_MAX), isLoading };

  const words = wanted.split(/\s+/);
  const isPrefixed = (command: PaletteCommand) =>
    Number(command.title.toLowerCase().startsWith(words.at(-1)!));
  const matches = all
    .filter(({ kind, title }) => words.every((word) => `${kind} ${title}`.toLowerCase().includes(word)))
    .sort((a, b) => isPrefixed(b) - isPrefixed(a) || a.title.length - b.title.length);
  // A trace reads all topics. Enter must not start one only because the names have not arrived yet.
  const trace = isLoading
    ? []
    : [link('trace', `Trace the message ${input.trim()}`, links.traceOf(input.trim()))];
  return { commands: [...matches.slice(0, SHOWN_MAX), ...trace], isLoading };
}
