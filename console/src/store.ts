import { useLayoutEffect, useState } from 'preact/hooks';

/** A value outside of the component tree. Components that use it are rendered again when it changes. */
export class Store<Value> {
  readonly #listeners = new Set<() => void>();
  #value: Value;

  constructor(value: Value) {
    this.#value = value;
  }

  get(): Value {
    return this.#value;
  }

  set(value: Value): void {
    if (value === this.#value) return;
    this.#value = value;
    for (const listener of this.#listeners) listener();
  }

  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}

export function useStore<Value>(store: Store<Value>): Value {
  const [, setRendered] = useState(() => store.get());
  useLayoutEffect(() => {
    const update = () => setRendered(() => store.get());
    update();
    return store.subscribe(update);
  }, [store]);
  return store.get();
}
