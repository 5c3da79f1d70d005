/** The state of the BMCs that the program main.ts simulates, and the login to them. */

export interface BmcState {
  readonly ipmiPort: number;
  readonly redfishPort: number;
  /** Both BMCs allow the node to be on. */
  readonly isOn: boolean;
}

export const userName = 'holdfast';
export const password = 'secret';
