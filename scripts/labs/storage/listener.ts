/** `listener ADDRESS` binds a UDP socket in the network namespace of a lab, and hands it to its parent outside. */

import { createSocket } from 'node:dgram';

const socket = createSocket('udp4');
socket.bind(0, process.argv[2], () => process.send?.('bound', socket));
process.on('disconnect', () => socket.close());
