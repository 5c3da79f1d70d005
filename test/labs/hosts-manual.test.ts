/** `npm run hosts` is not part of the tests, so this notices when the manual and the lab drift apart. */

import t from 'tap';
import { planDrbdGuide } from '../../scripts/labs/hosts/drbd/guide.js';
import { planGuide } from '../../scripts/labs/hosts/guide.js';
import { commandsOf, manualPage } from '../../scripts/labs/hosts/manual.js';
import { type Heading, recipe, recipes } from '../../scripts/labs/hosts/volumes.js';

const page = manualPage('holdfast-guide.7');

t.test('the lab runs every example of the guide', async (t) => {
  t.doesNotThrow(() => planGuide(page));
  t.doesNotThrow(() => planDrbdGuide());
});

t.test('an example that the lab does not know is refused', async (t) => {
  const additions = [
    ['## 7. ', '    holdfast arm\n\n'],
    ['## 7. ', 'Then run `holdfast arm`.\n\n'],
    ['## SEE ALSO', '```sh\nholdfast arm\n```\n\n'],
    ['holdfast notify set', 'holdfast arm\n'],
  ] as const;
  for (const [place, text] of additions) t.throws(() => planGuide(page.replace(place, text + place)), /'holdfast arm'/);
  t.throws(() => planGuide(page.replace('`virsh undefine web`', 'that')), /no longer has 'virsh undefine'/);
});

t.test('the storage page has the recipes that the lab runs', async (t) => {
  for (const heading of Object.keys(recipes) as Heading[]) {
    for (const part of recipes[heading])
      t.equal(recipe(heading, part).startsWith('<source'), part === 'source', heading);
  }
});

t.test('a quoted text and a loop are each one command', async (t) => {
  const commands = ["echo '<a>\n</a>' >file", 'for i in 1 2; do\n  echo $i\ndone', 'sync'];
  t.same(commandsOf(commands.join('\n')), commands);
  t.throws(() => commandsOf("echo 'open"));
});
