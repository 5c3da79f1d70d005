/** Copies data while replacing the parts of it that cannot cross to another process, or should not. */

/** Returns what takes the place of an object or function; undefined to copy it. `key` is empty for an item of a list. */
export type Replace = (value: object, key: string, owner: object | null) => { readonly by: unknown } | undefined;

/** An instance of a class becomes a plain object. What was shared stays shared. */
export function deepCopy(root: unknown, replace: Replace): unknown {
  const copies = new Map<object, unknown>();
  const visit = (value: unknown, key: string, owner: object | null): unknown => {
    if ((typeof value !== 'object' && typeof value !== 'function') || value === null) return value;
    const replaced = replace(value, key, owner);
    if (replaced !== undefined) return replaced.by;
    if (!copies.has(value)) copies.set(value, copyOf(value));
    return copies.get(value);
  };
  const copyOf = (value: object): unknown => {
    const item = (each: unknown): unknown => visit(each, '', value);
    if (ArrayBuffer.isView(value)) return value;
    if (Array.isArray(value)) return value.map(item);
    if (value instanceof Set) return new Set([...value].map(item));
    if (value instanceof Map) return new Map([...value].map(([key, each]) => [key, item(each)]));
    return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, visit(each, key, value)]));
  };
  return visit(root, '', null);
}
