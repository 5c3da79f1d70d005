/**
 * The user who requested a change is appended to the request id, after an `@`. The log keeps these ids, and agents of
 * protocol 1 pass them on without reading them, so the log needs no new field.
 */

const longestUser = 100;

/** @param user null if the request is the agent's own */
export function newRequestId(incarnation: string, number: number, user: string | null): string {
  const id = `${incarnation}-${number}`;
  return user === null ? id : `${id}@${user.slice(0, longestUser)}`;
}

/** Returns null if no user made the request, or if the requesting agent does not record users. */
export function userOf(requestId: string): string | null {
  // User names from a directory service may contain an `@`, but the part before them does not.
  const at = requestId.indexOf('@');
  return at < 0 ? null : requestId.slice(at + 1);
}
