import {
  Braces,
  CalendarClock,
  DatabaseZap,
  Gauge,
  GitCommitHorizontal as Commit,
  KeyRound,
  Layers,
  ListTodo,
  type LucideIcon,
  MonitorSmartphone as Devices,
  Network,
  Route as RouteIcon,
  ScrollText,
  Server,
  Users,
  Webhook,
} from 'lucide-preact';
import type { ComponentType } from 'preact';
import { AccessPage } from '../pages/access/AccessPage';
import { AuditPage } from '../pages/AuditPage';
import { ClientsPage } from '../pages/ClientsPage';
import { ConnectorPage } from '../pages/connectors/ConnectorPage';
import { ConnectorsPage } from '../pages/connectors/ConnectorsPage';
import { GroupPage } from '../pages/groups/GroupPage';
import { GroupsPage } from '../pages/groups/GroupsPage';
import { NodePage } from '../pages/nodes/NodePage';
import { NodesPage } from '../pages/nodes/NodesPage';
import { OverviewPage } from '../pages/overview/OverviewPage';
import { ScheduledPage } from '../pages/ScheduledPage';
import { ServicePage } from '../pages/services/ServicePage';
import { ServicesPage } from '../pages/services/ServicesPage';
import { SubjectPage } from '../pages/subjects/SubjectPage';
import { SubjectsPage } from '../pages/subjects/SubjectsPage';
import { QueuesPage } from '../pages/subscriptions/QueuesPage';
import { SubscriptionPage } from '../pages/subscriptions/SubscriptionPage';
import { SubscriptionsPage } from '../pages/subscriptions/SubscriptionsPage';
import { TopicPage } from '../pages/topics/TopicPage';
import { TopicsPage } from '../pages/topics/TopicsPage';
import { TracePage } from '../pages/TracePage';
import { TransactionPage } from '../pages/transactions/TransactionPage';
import { TransactionsPage } from '../pages/transactions/TransactionsPage';
import { links } from '../routing/links';
import { parseRoute, type Route } from '../routing/route';

/** An entry of the navigation, with its pages. */
export interface Section {
  href: string;
  title: string;
  icon: LucideIcon;
  /** Opens the section after the key G. */
  key: string;
  page: ComponentType<Route>;
  /** The page for an address with a name. */
  itemPage?: ComponentType<Route>;
}

// prettier-ignore
export const SECTIONS: Section[] = [
  { href: links.overview,      title: 'Overview',        key: 'o', icon: Gauge,         page: OverviewPage },
  { href: links.nodes,         title: 'Nodes',           key: 'n', icon: Server,        page: NodesPage,         itemPage: NodePage },
  { href: links.topics,        title: 'Topics',          key: 't', icon: Layers,        page: TopicsPage,        itemPage: TopicPage },
  { href: links.subjects,      title: 'Subjects',        key: 'b', icon: Braces,        page: SubjectsPage,      itemPage: SubjectPage },
  { href: links.groups,        title: 'Consumer groups', key: 'g', icon: Users,         page: GroupsPage,        itemPage: GroupPage },
  { href: links.clients,       title: 'Clients',         key: 'i', icon: Devices,       page: ClientsPage },
  { href: links.transactions,  title: 'Transactions',    key: 'x', icon: Commit,        page: TransactionsPage,  itemPage: TransactionPage },
  { href: links.subscriptions, title: 'Subscriptions',   key: 's', icon: Webhook,       page: SubscriptionsPage, itemPage: SubscriptionPage },
  { href: links.queues,        title: 'Queues',          key: 'q', icon: ListTodo,      page: QueuesPage,        itemPage: SubscriptionPage },
  { href: links.scheduled,     title: 'Scheduled',       key: 'd', icon: CalendarClock, page: ScheduledPage },
  { href: links.connectors,    title: 'Connectors',      key: 'c', icon: DatabaseZap,   page: ConnectorsPage,    itemPage: ConnectorPage },
  { href: links.services,      title: 'Services',        key: 'v', icon: Network,       page: ServicesPage,      itemPage: ServicePage },
  { href: links.trace,         title: 'Trace',           key: 'r', icon: RouteIcon,     page: TracePage },
  { href: links.access,        title: 'Access',          key: 'a', icon: KeyRound,      page: AccessPage,        itemPage: AccessPage },
  { href: links.audit,         title: 'Audit log',       key: 'l', icon: ScrollText,    page: AuditPage },
];

export function sectionOf(route: Route | null): Section | undefined {
  return SECTIONS.find(({ href }) => parseRoute(href)?.section === route?.section);
}
