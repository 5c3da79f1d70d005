/** How a privileged client gives up its rights for one request, because it shows the answer to others. */

export const unprivilegedHeader = 'holdfast-unprivileged';
