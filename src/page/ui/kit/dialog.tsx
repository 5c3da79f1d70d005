/** A modal dialog at the top of the page. */

import { type ReactNode, useId } from 'react';
import { Button, Modal, ModalBody, ModalFooter, ModalHeader } from '../patternfly.js';

interface DialogProps {
  readonly title: string;
  readonly close: () => void;
  /** The button that confirms. A dialog without one only shows something. */
  readonly button?: ReactNode;
  /** It is too late to cancel. */
  readonly isConfirmed?: boolean;
  readonly isWide?: boolean;
  readonly children: ReactNode;
}

export function Dialog({ title, close, button, isConfirmed = false, isWide = false, children }: DialogProps) {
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
          {button && !isConfirmed ? 'Cancel' : 'Close'}
        </Button>
      </ModalFooter>
    </Modal>
  );
}
