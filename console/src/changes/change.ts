import type { ComponentChildren } from 'preact';
import type { Right } from '../api/access';
import type { Call } from '../api/call';
import { Store } from '../store';
import type { FormValues } from '../ui/Form';

/** Something that a user does to the cluster, in up to three steps: a form, a preview and a confirmation. */
export interface Change<Result = unknown> {
  /** The label of the buttons that begin and confirm the change. */
  verb: string;
  title: string;
  /** Missing if the right depends on the form. The node then refuses the request. */
  right?: Right;
  fields?: ComponentChildren;
  /** Marks a change that cannot be undone. The user must type the name of the cluster. */
  isDestructive?: boolean;
  /** The user must type this name to confirm. */
  typedName?: string;
  /** Works out what would happen. It must change nothing. It throws an error if the change is not possible. */
  plan(form: FormValues): Plan<Result> | Promise<Plan<Result>>;
}

export interface Plan<Result = unknown> {
  effect: ComponentChildren;
  call: Call<Result>;
  /** For a change that is destructive only with some values of its form. */
  isDestructive?: boolean;
  /**
   * The state of the cluster that the preview depends on. It is read again on confirmation. If someone else has changed
   * it, the user gets a new preview and nothing is sent.
   */
  basis?: unknown;
  /** Describes the result. It throws an error if the result is a failure. */
  report(result: Result): string;
  /** The page to open afterwards. */
  destination?: string;
}

/** Counts the changes that were made on this page. */
export const changesMade = new Store(0);

/** The change whose dialog is open. It is kept outside of the pages, which are rebuilt as new data arrives. */
export const openChange = new Store<Change | null>(null);
