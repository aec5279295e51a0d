/** Small lies in Keva's responses, which show that the comparison can fail. */

import type { Message } from "./message.ts";

type Lie = {
  readonly change: (message: Message) => Message;
  /** The report of the difference. */
  readonly found: RegExp;
};

export const FAULTS = {
  "a range hides that there is more": {
    change: ({ more: _, ...rest }) => rest,
    found: /etcd: .*"more":true/,
  },
  "an item has an earlier revision": {
    change(message) {
      const [item] = message.kvs ?? [];
      if (item) item.mod_revision = String(item.mod_revision - 1);
      return message;
    },
    found: /The answers differ.*\n.*"mod_revision"/,
  },
  "an error has another text": {
    change: (message) => message.code === 5 ? { ...message, message: "etcdserver: lost" } : message,
    found: /Keva: .*etcdserver: lost/,
  },
  "a watch gets only the last event of each revision": {
    change(message) {
      const events: Message[] | undefined = message.events?.filter((event: Message, at: number) =>
        event.kv.mod_revision !== message.events[at + 1]?.kv.mod_revision
      );
      return events ? { ...message, events } : message;
    },
    found: /The events of watch \S+ differ/,
  },
} satisfies Record<string, Lie>;

export type Fault = keyof typeof FAULTS;
