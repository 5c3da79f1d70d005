/** Links to the pages of resources and nodes. */

import { hrefs } from '../route.js';

export function ResourceLink({ sid }: { sid: string }) {
  return (
    <a className="name" href={hrefs.resource(sid)}>
      {sid}
    </a>
  );
}

export function NodeLink({ name }: { name: string }) {
  return (
    <a className="name" href={hrefs.node(name)}>
      {name}
    </a>
  );
}
