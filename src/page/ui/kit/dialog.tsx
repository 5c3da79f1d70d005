/** A modal dialog at the top of the page. */

import { type ReactNode, useId } from 'react';
import { Button, Modal, ModalBody, ModalFooter, ModalHeader } from '../patternfly.js';

interface DialogProps {
  readonly title: string;
  readonly close: () => void;
  /** The button that confirms. A dialog without one only shows something. */
  readonly button?: ReactNode;
  readonly isWide?: boolean;
  readonly children: ReactNode;
}

export function Dialog({ title, close, button, isWide = false, children }: DialogProps) {
  const id = useId();
  return (
    <Modal isOpen variant={isWide ? 'large' : 'medium'} position="top" onClose={close} aria-labelledby={id}>
      <ModalHeader labelId={id} title={title} />
      <ModalBody tabIndex={0} aria-label={title}>
        <div className="stack">{children}</div>
      </ModalBody>
      <ModalFooter>
        {button}
        <Button variant={button ? 'link' : 'secondary'} onClick={close}>
          {button ? 'Cancel' : 'Close'}
        </Button>
      </ModalFooter>
    </Modal>
  );
}
