/**
 * Loaded into agents with `NODE_OPTIONS=--import=...`. SIGUSR2 then blocks the agent's JavaScript thread for ever,
 * while its watchdog keeper thread keeps running.
 */
process.on('SIGUSR2', () => {
  for (;;);
});
