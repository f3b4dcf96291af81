import { Store } from '../store';

export const theme = preference('theme', ['system', 'light', 'dark']);
export const zone = preference('zone', ['local', 'utc']);
/** Shortcuts without a modifier can disturb speech input, so they can be turned off. */
export const shortcuts = preference('shortcuts', ['on', 'off']);

/** The theme in effect. */
export const isDark = new Store(false);

export function applyTheme(): void {
  const system = matchMedia('(prefers-color-scheme: dark)');
  const apply = () => {
    document.documentElement.dataset.theme = theme.get();
    isDark.set(theme.get() === 'system' ? system.matches : theme.get() === 'dark');
  };
  apply();
  theme.subscribe(apply);
  system.addEventListener('change', apply);
}

/** A choice that the browser remembers. The first value is the default. */
function preference<const Value extends string>(name: string, values: [Value, ...Value[]]): Store<Value> {
  const key = `flotilla.${name}`;
  const store = new Store(values.find((value) => value === localStorage.getItem(key)) ?? values[0]);
  store.subscribe(() => localStorage.setItem(key, store.get()));
  return store;
}
