/** Something that the user can do, as a button or in a menu. */

import { Fragment, type Ref, useState } from 'react';
import {
  Button,
  Divider,
  Dropdown,
  DropdownItem,
  DropdownList,
  EllipsisVIcon,
  MenuToggle,
  type MenuToggleElement,
} from '../patternfly.js';

export type Action = {
  readonly text: string;
  /** It is red, and set apart. */
  readonly isDanger?: boolean;
} & ({ readonly act: () => void } | { readonly href: string });

/** A link to another host has to leave Cockpit's frame. */
function linkTo(href: string): { readonly target?: string } {
  return href.startsWith('#') ? {} : { target: '_top' };
}

interface ActionButtonProps {
  readonly action: Action;
  readonly variant?: 'primary' | 'secondary';
  readonly isSmall?: boolean;
  /** For screen readers, if several buttons have the same text. */
  readonly label?: string;
}

export function ActionButton({ action, variant = 'secondary', isSmall = false, label }: ActionButtonProps) {
  const way =
    'href' in action
      ? ({ component: 'a', href: action.href, ...linkTo(action.href) } as const)
      : { onClick: action.act };
  return (
    <Button variant={variant} size={isSmall ? 'sm' : 'default'} {...(label && { 'aria-label': label })} {...way}>
      {action.text}
    </Button>
  );
}

/** @param text of its button. Without one, the button is three dots, and needs a label. */
export function ActionMenu({ label, text, actions }: { label?: string; text?: string; actions: readonly Action[] }) {
  const [isOpen, setOpen] = useState(false);
  if (actions.length === 0) return null;
  const look =
    text === undefined
      ? ({ variant: 'plain', size: 'sm', icon: <EllipsisVIcon />, 'aria-label': label ?? '' } as const)
      : ({ variant: 'plainText' } as const);
  const toggle = (ref: Ref<MenuToggleElement>) => (
    <MenuToggle ref={ref} isExpanded={isOpen} onClick={() => setOpen(!isOpen)} {...look}>
      {text}
    </MenuToggle>
  );
  return (
    <Dropdown
      isOpen={isOpen}
      shouldFocusToggleOnSelect
      onOpenChange={setOpen}
      onSelect={() => setOpen(false)}
      toggle={toggle}
      popperProps={{
        position: 'right',
        appendTo: () => document.querySelector('main') ?? document.body,
        preventOverflow: true,
      }}
    >
      <DropdownList>
        {actions.map((action) => (
          <Fragment key={action.text}>
            {action.isDanger && <Divider component="li" />}
            <DropdownItem
              isDanger={action.isDanger === true}
              {...('href' in action ? { to: action.href, ...linkTo(action.href) } : { onClick: action.act })}
            >
              {action.text}
            </DropdownItem>
          </Fragment>
        ))}
      </DropdownList>
    </Dropdown>
  );
}
