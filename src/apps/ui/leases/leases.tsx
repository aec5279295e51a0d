/** The view of leases and locks. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { printedKey, shortDurationText } from "../../../base/mod.ts";
import type { LeaseView } from "../../../client/mod.ts";
import { countText, pluralText } from "../common/format.ts";
import { keyText } from "../common/key_text.ts";
import { Card, ErrorNotice, TableHead } from "../common/parts.tsx";
import { usePoll } from "../common/poll.ts";
import { KEY_POLL_INTERVAL_MS, type KeyReadContext } from "../common/reader.ts";
import { linkTo, navigateInPlace, type Route } from "../common/route.ts";
import { Search } from "../common/search.tsx";
import { type LeasePage, type LockQueue, PAGE_LEASES, readLeasePage } from "./survey.ts";

const KEYS_SHOWN = 5;
/** Polling pauses this long for each request that the last poll made, to limit the load. */
const PAUSE_MS_PER_REQUEST = 2_000;

export function Leases(
  { reader, route }: { readonly reader: KeyReadContext; readonly route: Route },
): VNode {
  const { lease: search = "" } = route;
  const [page, setPage] = useState(0);
  const found = usePoll<LeasePage>({
    subject: `${page} ${search}`,
    isPaused: reader.isPaused,
    pauseMs: ({ cost }) => Math.max(KEY_POLL_INTERVAL_MS, cost * PAUSE_MS_PER_REQUEST),
    read: (signal) => readLeasePage(reader, { search: search.trim().toLowerCase(), page, signal }),
  });
  const { value, error } = found;
  const age = found.isCurrent && (
    <span class="quiet">Read {shortDurationText(found.ageMs)} ago</span>
  );
  const isPart = value !== undefined && (value.count > PAGE_LEASES || search !== "");
  return (
    <div class="leases">
      <h1 class="unseen">Leases and locks</h1>
      <Card
        title={value === undefined ? "Leases" : pluralText(value.count, "lease")}
        source={found}
        actions={
          <>
            {age}
            <button type="button" disabled={reader.isPaused} onClick={found.refresh}>
              Read again
            </button>
          </>
        }
      >
        <Search
          label="Search by id"
          value={search}
          onSearch={(lease) => navigateInPlace({ ...route, lease })}
        />
        {error && !reader.isPaused && <ErrorNotice error={error} />}
        {value === undefined && !error && (
          <p class="quiet">{reader.isPaused ? "Not read." : "Reading…"}</p>
        )}
        {value !== undefined && value.leases.length > 0 && (
          <table>
            <TableHead names={["Lease", "Time left", "Keys"]} />
            <tbody>{value.leases.map((lease) => <LeaseRow key={lease.id} lease={lease} />)}</tbody>
          </table>
        )}
        {value !== undefined && value.count > PAGE_LEASES && (
          <div class="actions pages">
            <button
              type="button"
              disabled={value.page === 0}
              onClick={() => setPage(value.page - 1)}
            >
              Previous
            </button>
            <button
              type="button"
              disabled={(value.page + 1) * PAGE_LEASES >= value.count}
              onClick={() => setPage(value.page + 1)}
            >
              Next
            </button>
          </div>
        )}
      </Card>
      <Card
        title={isPart ? "Locks of these leases" : "Locks"}
        class="locks"
        source={found}
        actions={age}
      >
        {value?.leases.some(({ partial }) => partial)
          ? <p class="quiet">Locks whose keys you may not read are left out.</p>
          : value?.locks.length === 0 && <p class="quiet">None is held.</p>}
        {value !== undefined && value.locks.length > 0 && (
          <table>
            <TableHead names={["Lock", "Held by lease", "Fencing token", "Waiting"]} />
            <tbody>
              {value.locks.map((lock) => <LockRow key={printedKey(lock.prefix)} lock={lock} />)}
            </tbody>
          </table>
        )}
      </Card>
    </div>
  );
}

function LeaseRow({ lease }: { readonly lease: LeaseView }): VNode {
  const { id, ttlMs, remainingMs, keys = [] } = lease;
  return (
    <tr>
      <th scope="row" class="key">{id}</th>
      <td data-name="Time left" class="wide">
        {shortDurationText(remainingMs)} of {shortDurationText(ttlMs)}
      </td>
      <td data-name="Keys" class="wide">
        {keys.slice(0, KEYS_SHOWN).map((key) => (
          <a
            key={printedKey(key)}
            class="key line"
            href={linkTo({ view: "keys", key: printedKey(key) })}
          >
            {keyText(key)}
          </a>
        ))}
        {keys.length > KEYS_SHOWN && `and ${countText(keys.length - KEYS_SHOWN)} more`}
        {lease.partial && (
          <span class="quiet">{keys.length > 0 && "and "}keys that you may not read</span>
        )}
        {keys.length === 0 && !lease.partial && <span class="quiet">none</span>}
      </td>
    </tr>
  );
}

function LockRow({ lock: { prefix, queue } }: { readonly lock: LockQueue }): VNode {
  const holder = queue?.[0];
  const keys = { view: "keys", prefix: printedKey(prefix) } as const;
  return (
    <tr>
      <th scope="row">
        <a class="key" href={linkTo(keys)}>{keyText(prefix.subarray(0, -1)) || "/"}</a>
      </th>
      <td data-name="Held by lease" class="wide">
        {holder === undefined
          ? "unknown"
          : (
            <a class="key" href={linkTo({ ...keys, key: printedKey(holder.key) })}>
              {holder.lease ?? keyText(holder.key)}
            </a>
          )}
      </td>
      <td data-name="Fencing token">{holder?.createdRevision ?? "unknown"}</td>
      <td data-name="Waiting">{queue === null ? "very many" : countText(queue.length - 1)}</td>
    </tr>
  );
}
