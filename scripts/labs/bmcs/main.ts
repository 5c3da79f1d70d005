/**
 * `main.js ADDRESS FILE` simulates two BMCs of one node, one with IPMI and one with Redfish. It writes their state to
 * FILE, whose reader powers the node on and off. It ends when its standard input does.
 */

import { renameSync, writeFileSync } from 'node:fs';
import { IpmiSimulator } from './ipmi-simulator.js';
import { RedfishMock } from './redfish-mock.js';
import { type BmcState, password } from './state.js';

const lookMs = 50;

const [address = '', file = ''] = process.argv.slice(2);
const ipmi = await IpmiSimulator.start(password, address);
const redfish = new RedfishMock(password);
const redfishPort = Number(await redfish.listen(address));
let wasOn: boolean | null = null;

const timer = setInterval(() => {
  const isOn = ipmi.power === 'on' && redfish.power === 'On';
  if (isOn === wasOn) return;
  wasOn = isOn;
  const state: BmcState = { ipmiPort: ipmi.port, redfishPort, isOn };
  writeFileSync(`${file}.new`, JSON.stringify(state));
  renameSync(`${file}.new`, file);
}, lookMs);

process.stdin.resume().on('end', () => {
  clearInterval(timer);
  redfish.close();
  void ipmi.stop();
});
