/** A search field that reports its text when the typing pauses. */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";

const TYPING_MS = 200;

type Props = {
  readonly label: string;
  readonly value: string;
  readonly onSearch: (text: string) => void;
};

export function Search({ label, value, onSearch }: Props): VNode {
  const [text, setText] = useState(value);
  const latest = useRef({ onSearch, sent: value });
  latest.current.onSearch = onSearch;
  // Take over `value` only if it is not the echo of `onSearch`, which would undo newer typing.
  useEffect(() => {
    if (value !== latest.current.sent) setText(latest.current.sent = value);
  }, [value]);
  useEffect(() => {
    if (text === latest.current.sent) return;
    const timer = setTimeout(() => latest.current.onSearch(latest.current.sent = text), TYPING_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      spellcheck={false}
      autocapitalize="off"
      value={text}
      onInput={({ currentTarget }) => setText(currentTarget.value)}
    />
  );
}
