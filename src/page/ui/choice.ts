/** The selected resource or node. */
export type Choice = { readonly sid: string } | { readonly nodeId: number } | null;
