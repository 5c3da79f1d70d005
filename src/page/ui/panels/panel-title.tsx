export function Title({ text, close }: { text: string; close: () => void }) {
  return (
    <div class="title">
      <h3>{text}</h3>
      <button type="button" class="link" onClick={close}>
        Close
      </button>
    </div>
  );
}
