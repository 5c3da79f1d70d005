/** Breaks the simulated cluster: its nodes, its resources, and what the nodes share. */

import { useEffect, useState } from 'react';
import type { NodePart, SimulatorView } from '../../simulator/view.js';
import { SelectField } from '../kit/fields.js';
import { useKeys } from '../kit/keys.js';
import { Section } from '../kit/section.js';
import { Button, CardBody, ExpandableSection } from '../patternfly.js';
import { go, hrefs, useRoute } from '../route.js';
import { type Act, NodeFaults, toggled } from './node-faults.js';
import { Toggle } from './toggle.js';

/** Of more nodes than this, the switches of one are shown at a time. */
const maxNodes = 6;

interface FaultsProps {
  readonly view: SimulatorView;
  readonly act: Act;
}

export function Faults({ view, act }: FaultsProps) {
  const { nodes } = view;
  const route = useRoute();
  const [name, choose] = useChoice(route.node);
  const chosen = nodes.find((node) => node.name === name) ?? nodes[0];
  const shown = nodes.find((node) => node.name === route.node);
  const breaking = (part: NodePart) => (): void => shown && act(toggled(shown, part));
  const showing = (at: number) => (): void => go(hrefs.node(nodes.at(at)?.name ?? ''));
  // On the page of a node, that page has the arrows.
  useKeys(
    shown === undefined
      ? { ArrowRight: showing(0), ArrowLeft: showing(-1) }
      : { p: breaking('power'), n: breaking('network'), c: breaking('corosync'), a: breaking('agent') },
  );
  const isLarge = nodes.length > maxNodes;
  return (
    <Section title="Break something">
      <CardBody className="stack tight divided">
        {isLarge && (
          <SelectField
            label="Node"
            choices={nodes.map((node) => [node.name, `${node.name}: ${node.state}`])}
            value={chosen?.name ?? ''}
            set={choose}
          />
        )}
        {nodes
          .filter((node) => !isLarge || node === chosen)
          .map((node) => (
            <NodeFaults key={node.name} node={node} act={act} isShown={node === shown} />
          ))}
        <ResourceFaults view={view} act={act} />
        <SharedFaults view={view} act={act} />
      </CardBody>
    </Section>
  );
}

/** The choice follows the page, and can be changed without leaving it. */
function useChoice(onPage: string | null): readonly [string | null, (choice: string) => void] {
  const [choice, choose] = useState(onPage);
  useEffect(() => {
    if (onPage !== null) choose(onPage);
  }, [onPage]);
  return [choice, choose];
}

function ResourceFaults({ view: { services }, act }: FaultsProps) {
  const [name, choose] = useChoice(useRoute().sid);
  const chosen = services.find((each) => each.sid === name) ?? services[0];
  if (chosen === undefined) return null;
  const { sid, runsOn, isBroken } = chosen;
  const how = isBroken ? 'well' : 'cannot-start';
  return (
    <div className="stack tight">
      <SelectField
        label="Resource to break"
        choices={services.map((each) => [each.sid, each.isBroken ? `${each.sid} (its starts fail)` : each.sid])}
        value={sid}
        set={choose}
      />
      <div className="switches">
        <div>
          <Button
            size="sm"
            variant="secondary"
            isDisabled={runsOn === null}
            onClick={() => act({ kind: 'resource-dies', sid })}
          >
            Crash it
          </Button>
        </div>
        <Toggle
          text="Starts fail"
          isOn={isBroken}
          toggle={() => act({ kind: 'resource-behaves', sid, how, rate: 1, seed: 1 })}
        />
      </div>
    </div>
  );
}

function SharedFaults({ view: { shared }, act }: FaultsProps) {
  const { network, pulseDisk, bmcs } = shared;
  return (
    <div>
      <ExpandableSection toggleText="When a node is lost">
        <div className="stack tight">
          <p className="subtle">
            The other nodes wait for a minute, until its watchdog must have reset it. With BMCs as fence devices, they
            power it off instead, which takes seconds.
          </p>
          <div className="switches">
            <Toggle text="BMCs" isOn={bmcs} toggle={() => act({ kind: 'give-bmcs', given: !bmcs })} />
          </div>
        </div>
      </ExpandableSection>
      <ExpandableSection toggleText="When the whole network fails">
        <div className="stack tight">
          <p className="subtle">
            All nodes self-fence, unless they share a disk over which they can exchange heartbeats.
          </p>
          <div className="switches">
            <Toggle text="All links" isOn={network} toggle={() => act({ kind: 'switch', works: !network })} />
            <Toggle
              text="Heartbeat disk"
              isOn={pulseDisk}
              toggle={() => act({ kind: 'share-disk', shared: !pulseDisk })}
            />
          </div>
        </div>
      </ExpandableSection>
    </div>
  );
}
