/**
 * The user who has asked for a change stands at the end of the id of the request, after an `@`. The log keeps these ids, and
 * agents of commit 380e5c8 pass them on without reading them, so the log needs no new field.
 */

const longestUser = 100;

/** @param user null: the agent itself asks */
export function newRequestId(incarnation: string, number: number, user: string | null): string {
  const id = `${incarnation}-${number}`;
  return user === null ? id : `${id}@${user.slice(0, longestUser)}`;
}

/** Returns null if no user has asked, or if his agent does not tell. */
export function userOf(requestId: string): string | null {
  // Names in a directory may contain an `@`, and the part before them does not.
  const at = requestId.indexOf('@');
  return at < 0 ? null : requestId.slice(at + 1);
}
