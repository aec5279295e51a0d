/** The elements that all views share. */

import type { ComponentChildren, VNode } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { shortDurationText } from "../../../base/mod.ts";
import type { KevaError } from "../../../client/mod.ts";
import { asSentence } from "./format.ts";
import type { PollResult } from "./poll.ts";

export type Tone = "good" | "warning" | "bad" | "neutral";

/** The SVG path of each tone's icon. The shapes differ, so that colour is never the only sign. */
const SIGNS: Readonly<Record<Tone, string>> = {
  good: "M8 1.5a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13M5.2 8.2l2 2 3.6-4",
  warning: "M8 2 1.5 13.7h13zM8 6.5v3M8 11.6v.1",
  bad: "M5.3 1.5h5.4l3.8 3.8v5.4l-3.8 3.8H5.3l-3.8-3.8V5.3zM5.8 5.8l4.4 4.4M10.2 5.8l-4.4 4.4",
  neutral: "M8 1.5a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13M8 7.5V11M8 5v.1",
};

export function StatusIcon({ tone }: { readonly tone: Tone }): VNode {
  return (
    <svg class={`sign ${tone}`} viewBox="0 0 16 16" aria-hidden="true">
      <path d={SIGNS[tone]} />
    </svg>
  );
}

type NoticeProps = { readonly tone: Tone; readonly children: ComponentChildren };

export function Notice({ tone, children }: NoticeProps): VNode {
  return (
    <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : "status"}>
      <StatusIcon tone={tone} />
      <div>{children}</div>
    </div>
  );
}

export function ErrorNotice({ error }: { readonly error: KevaError }): VNode {
  // Replace the client library's advice, whose idempotency key is of no use on this page.
  const next = error.effect === "unknown"
    ? "The change may have happened all the same. Trying again is safe."
    : error.next;
  return <Notice tone="bad">{asSentence(error.message)} {next}</Notice>;
}

function Caution({ children }: { readonly children: ComponentChildren }): VNode {
  return (
    <span class="badge warning">
      <StatusIcon tone="warning" />
      {children}
    </span>
  );
}

type CardProps = {
  readonly title: ComponentChildren;
  readonly class?: string;
  /** The polled data that the card shows. The card is marked while that data is out of date. */
  readonly source?: Pick<PollResult<unknown>, "value" | "isCurrent" | "ageMs">;
  /** The data comes from a stale read, so it may be out of date. */
  readonly isStale?: boolean;
  readonly actions?: ComponentChildren;
  readonly children?: ComponentChildren;
};

export function Card(props: CardProps): VNode {
  const { title, class: name = "", source, isStale = false, actions, children } = props;
  const isOld = source?.value !== undefined && !source.isCurrent;
  return (
    <section class={`card ${name} ${isOld || isStale ? "old" : ""}`}>
      <header>
        <h2>{title}</h2>
        {isOld && <Caution>Not current: {shortDurationText(source.ageMs)} old</Caution>}
        {isStale && <Caution>Stale read</Caution>}
        {actions && <div class="actions">{actions}</div>}
      </header>
      {children}
    </section>
  );
}

/** A list of names and values. Entries without a value are left out. */
export function DefinitionList(
  { facts }: { readonly facts: Record<string, ComponentChildren> },
): VNode {
  return (
    <dl class="facts">
      {Object.entries(facts).filter(([, value]) => value !== undefined).map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** Returns a ref whose element gets the keyboard focus when the component appears. */
export function useFocus<T extends HTMLElement>(): { current: T | null } {
  const element = useRef<T | null>(null);
  useEffect(() => element.current?.focus(), []);
  return element;
}

export function TableHead({ names }: { readonly names: readonly string[] }): VNode {
  return (
    <thead>
      <tr>{names.map((name) => <th key={name} scope="col">{name}</th>)}</tr>
    </thead>
  );
}
