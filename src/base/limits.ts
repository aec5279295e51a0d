/**
 * Every bound in Keva, with the unit in its name. Each comment also says what happens beyond the
 * bound. "More: 400, effect none" means that the request fails with HTTP status 400 and certainly
 * changes nothing. If `keva.toml` has a setting for a limit, the value here is its default, and
 * `…Ceiling` is the highest value that it accepts. A limit "with enough memory" is lower on a small
 * node; see `memory_budget.ts`.
 */

const KIB = 1024;
const MIB = 1024 * KIB;

export const limits = {
  /** Keys are 1 to this many bytes. Longer: 400, effect none. */
  keyBytesMax: 4 * KIB,
  /** Default for `limits.value_bytes_max`, as Kubernetes expects. Larger: 413, effect none. */
  valueBytesMax: 1.5 * MIB,
  valueBytesCeiling: 8 * MIB,
  /** Content type stored with a value. Longer: 400, effect none. */
  contentTypeBytesMax: 255,
  /** Checks plus mutations in one part of an import or a revert that a client writes. */
  operationsPerCommandMax: 128,
  /** Checks plus mutations in one command. Deno KV needs this many. */
  operationsPerLargeCommandMax: 1_100,
  /**
   * Default for `limits.transaction_operations_max`: the compares of a transaction of etcd's API, and
   * the operations in each branch. The ceiling is also the most of all together, from format level 4
   * on, and the most checks and steps of any other transaction, from level 5 on. More: refused, effect none.
   */
  transactionOperationsMax: 128,
  transactionOperationsCeiling: 10_000,
  /** The body of a transaction over HTTP, unless values may be larger. Larger: 413, effect none. */
  transactionBodyBytesMax: 4 * MIB,
  /** JSON values in a request body, far more than valid requests have. More: 400, effect none. */
  jsonValuesMax: 4_096,
  /**
   * One encoded command, which must fit into one frame between nodes and in the log. Larger: 413,
   * effect none.
   */
  commandBytesMax: 10 * MIB,

  /**
   * Items that one transaction may read or change, and bytes that it may write and read. The node
   * serves nothing else while it applies a transaction. More: 409, effect none. From format level 4
   * on, the items of one deleted range do not count.
   */
  transactionItemsMax: 10_000,
  transactionBytesMax: 16 * MIB,
  transactionResultBytesMax: 2 * MIB,

  /**
   * The keys and values that a command holds in memory to import, export or run with configuration.
   * More: the command fails before it writes anything.
   */
  configurationBytesMax: 256 * MIB,
  /** A configuration file that is imported at one revision. More: the import needs `--in-parts`. */
  importSettingsMax: 5_000,
  importFileBytesMax: 1 * MIB,

  /** Stored tokens, policy rules and similar records, and their sizes. More: 507, effect none. */
  recordsMax: 10_000,
  recordNameBytesMax: 256,
  recordBodyBytesMax: 4 * KIB,

  /**
   * Requests with an idempotency key that are remembered with their outcome, and for how long in
   * cluster time. More or longer: the oldest is forgotten. From format level 4 on, the limits are
   * for each caller, and all together have twice as much. The bytes need enough memory.
   */
  requestsMax: 100_000,
  requestsBytesMax: 64 * MIB,
  requestRetentionMs: 24 * 60 * 60 * 1000,
  /** The combined length of an idempotency key and its caller's name. */
  requestNameBytesMax: 256,
  /** An idempotency key. Longer: 400, effect none. */
  idempotencyKeyBytesMax: 128,

  /** Roles of one token. More: 400, effect none. */
  rolesPerTokenMax: 16,
  /** Prefixes for which one token gets rules at its creation. More: 400, effect none. */
  prefixesPerTokenMax: 8,
  /** Revoked tokens with leases. Beyond: only a token with the same name continues empty ones. */
  formerOwnersMax: 1_000,
  /** The default and the longest validity of a user's invitation. Longer: 400, effect none. */
  loginMs: 60 * 60 * 1000,
  loginMsMax: 7 * 24 * 60 * 60 * 1000,
  /** Open invitations for users. More: 507, effect none. */
  loginsMax: 1_000,
  /** The CA certificates in a user's invitation. If they are larger, `keva token invite` fails. */
  loginAuthorityBytesMax: 16 * KIB,
  /** Endpoints in a user's invitation or in a profile. Further ones are left out. */
  profileEndpointsMax: 32,
  /** The password of a user. Longer: refused. */
  passwordBytesMax: 1 * KIB,
  /**
   * Wrong passwords for one user from one address, of which one is forgiven in each
   * `wrongPasswordMs`. More: its logins from there are refused.
   */
  wrongPasswordsMax: 5,
  wrongPasswordMs: 1_000,
  /** Verified tokens that are cached. More: the cache is emptied. */
  knownTokensMax: 1_024,
  /** How long a change of tokens or policy waits until all reachable members have applied it. */
  recordChangeWaitMs: 1_000,

  /** The common name of a client certificate, in UTF-8. Longer: 401. */
  commonNameBytesMax: 256,
  /**
   * Client certificates that the cluster has issued, few enough for one command to delete. More:
   * expired ones are deleted; if there are none, 507, effect none.
   */
  clientCertificatesMax: 1_000,
  /** The longest validity of a client certificate. Longer: 400, effect none. */
  clientCertificateMsMax: 3_650 * 86_400_000,
  /** One policy rule as text, which must fit into a record. Longer: 400, effect none. */
  policyRuleBytesMax: 4 * KIB,
  /**
   * Policy rules in files, and policy rules in the cluster. With this many, a policy change takes
   * about 20 ms on each node. More: the files are refused; in the cluster 507, effect none.
   */
  policyRulesMax: 5_000,
  /** One policy file. Larger: refused. */
  policyFileBytesMax: 1 * MIB,
  /** Callers whose permissions are cached. More: the cache is emptied. */
  knownCallersMax: 1_024,

  /** Nodes of one cluster. More: the configuration or the new node is refused. */
  nodesMax: 100,
  /** How long a stopping `keva replica` tries to leave its cluster before it exits anyway. */
  replicaLeaveMs: 20_000,
  /** A surplus `keva replica` is removed after this long without a DNS entry or a connection. */
  replicaGoneMs: 30_000,
  /**
   * How long an administrative request without a `Keva-As-Of` header may wait in this node. Longer:
   * 503, effect none, because its caller may have given up.
   */
  adminWaitMsMax: 1_000,
  /** How long an invitation for a new node is valid, in cluster time. */
  invitationMs: 15 * 60 * 1000,
  /** How long a cluster restored from a backup admits its former members. Later: refused. */
  returnMs: 24 * 60 * 60 * 1000,
  /** Invitations that are remembered, also used and expired ones. More: the oldest is forgotten. */
  invitationsMax: 128,
  /**
   * Removed members that are remembered. More: the oldest is forgotten. That node is still refused,
   * but is not told why if nodes authenticate by keys.
   */
  removedMembersMax: 128,
  /** A one-off request between nodes, or its answer. Larger or later: the connection is closed. */
  callBytesMax: 128 * KIB,
  callTimeoutMs: 10_000,

  /**
   * Commands on the leader that are proposed but not applied, in bytes and count. More: 503, effect
   * none.
   */
  proposalBytesMax: 80 * MIB,
  proposalsMax: 16_384,
  /**
   * The large writes that a node has under way with enough memory, counted with the items that they
   * read. One caller may have half of it, and less while others are active. More wait, until their
   * timeout.
   */
  writeBytesMax: 16 * MIB,
  contendedWriteBytesMax: 512 * KIB,
  /**
   * The running requests of one caller; the least that it may have while others are active; and
   * those of one address on public routes. More wait.
   */
  runningRequestsMax: 2_048,
  contendedRequestsMin: 2,
  publicRequestsMax: 32,
  /** Reads of one caller that touch at least `longReadBytes`, and run side by side. More wait. */
  longReadsMax: 8,
  longReadBytes: 32 * KIB,
  /** How long queued work runs before sockets are polled, and how much of it resumes at once. */
  timeSliceMs: 2,
  resumedPerStepMax: 32,
  /** Commands forwarded by this node that wait for the leader's answer. More: 503, effect none. */
  forwardBytesMax: 32 * MIB,
  forwardsMax: 8_192,
  /** How long a follower holds back commands to forward them with its next acknowledgement. */
  forwardGatherMsMax: 5,
  /** Reads that wait for a ReadIndex round. More: 503. */
  readsWaitingMax: 65_536,

  /** Entries applied in one loop turn, before input and heartbeats are handled. */
  applyEntriesPerTurnMax: 256,
  applyBytesPerTurnMax: 4 * MIB,
  /** Work applied in one loop turn: one unit per item accessed and per 4 KiB read or written. */
  applyWorkPerTurnMax: 4_096,

  /**
   * Expired items that one command removes; the next command follows when it is applied. Small
   * enough not to delay requests, large enough to remove 100,000 items in a second or two.
   */
  expiriesPerCommandMax: 1_000,
  /** The longest lifetime of an item: ten years. Longer: 400, effect none. */
  ttlMsMax: 10 * 365 * 24 * 60 * 60 * 1000,

  /** Prefixes with a quota, and the length of one. More: 507; longer: 400. */
  prefixQuotasMax: 1_000,
  quotaPrefixBytesMax: 180,
  /** While the cluster's quota is full, each caller may still have this much in its leases. */
  lockBytesMax: 256 * KIB,

  /** Leases with enough memory, and items per lease, which go at once. More: 507, effect none. */
  leasesMax: 100_000,
  leaseItemsMax: 10_000,
  /** Leases that one command renews or ends. Further ones go into the next command. */
  leasesPerCommandMax: 256,
  /** The longest time to live of a lease, as in etcd. Longer: 400, effect none. */
  leaseTtlMsMax: 9e12,
  /** A new leader lets no lease expire for this long, or for half its TTL if that is less. */
  leaseGraceMs: 10_000,
  /** A lease from before a node fell silent lasts this much longer, or half its TTL if less. */
  leaseReconnectMs: 2_000,

  /**
   * Defaults for `storage.history`, and for `storage.history_bytes` on a disk of unknown size. Older
   * changes are dropped; a watch that needs them is reset, and a read is refused.
   */
  historyMs: 24 * 60 * 60 * 1000,
  historyBytes: 32 * MIB,
  /** The history is stored in blocks of about this size. So many bytes of them stay in memory. */
  historyBlockBytes: 64 * KIB,
  historyMemoryBytes: 4 * MIB,
  /** A run in the index of the history covers so many blocks, or so many smaller runs. */
  historyIndexFanout: 16,
  /** One request searches this much of the history. Then it returns a page, even an empty one. */
  historySearchBytesMax: 64 * MIB,
  /** The keys and values that one transaction of a revert writes. More take several. */
  revertKeysMax: 5_000,
  revertBytesMax: 8 * MIB,
  /** The earlier items that a client keeps in memory. It refuses a larger revert. */
  heldRevertBytesMax: 256 * MIB,

  /** The size of a value file, unless `storage.segment_bytes` is lower or there is little data. */
  valueFileBytesMax: 64 * MIB,
  /** Default for `storage.scrub_bytes_per_second`. It checks 42 GiB in a day. */
  scrubBytesPerSecond: 512 * 1024,
  /** Default for `storage.cache_bytes`, with enough memory. */
  valueCacheBytes: 64 * MIB,
  /** Applied values that wait for their files, with enough memory. More: the next entries wait. */
  unwrittenValueBytesMax: 32 * MIB,
  /** Value files that stay open between reads. More: the least recently used one is closed. */
  openValueFilesMax: 32,
  /**
   * Further value files that stay open while they are read all the time, because opening one costs as
   * much as the rest of a read. They only get the descriptors that clients cannot need.
   */
  busyValueFilesMax: 1_024,
  /**
   * Requests that wait for the disk at a time: those that need one call, those that need more, and
   * the calls that each of these has running. More: they wait for their turn.
   */
  shortValueReadsMax: 6,
  longValueReadsMax: 3,
  parallelValueReadsMax: 4,
  /** Damaged values that are requested from other nodes at a time. More: they wait. */
  valueRepairsMax: 16,

  /** Items that a range read examines, and changes that it looks through, in one loop turn. */
  rangeItemsPerTurnMax: 256,
  rangeChangesPerTurnMax: 16_384,
  /**
   * Result items that one request keeps, and with enough memory their values; a single longer one is
   * kept too. More: they are read while being sent.
   */
  keptItemsMax: 1_000,
  keptBytesMax: 4 * MIB,
  /** A range read that is not sorted by key is sorted in memory, up to this size. More: 400. */
  sortedItemsMax: 10_000,
  sortedBytesMax: 16 * MIB,
  /**
   * Bytes of values that one request sorts or compares; comparing equal values is slow. Beyond
   * this, the request is refused.
   */
  comparedBytesMax: 4 * MIB,
  /** Watches on one stream of etcd's API, and of a node with enough memory. More: refused. */
  watchesPerStreamMax: 20_000,
  watchesMax: 100_000,
  /** The interval of progress notifications for an idle etcd watch that asks for them. */
  rangeWatchProgressMs: 5_000,
  /** An etcd stream that requires a leader ends when its node has had no leader for this long. */
  leaderlessMsMax: 3_000,
  /** Changes of one revision that an etcd watch can get, all at once. More: it ends as compacted. */
  revisionChangesMax: 100_000,
  revisionBytesMax: 128 * MIB,
  /** Changes that one stream of etcd watches examines in one loop turn. */
  streamChangesPerTurnMax: 8_192,
  /** Changes and bytes that one watch reads per loop turn. A single larger value is still sent. */
  watchChangesPerTurnMax: 1_024,
  watchBytesPerTurnMax: 256 * KIB,
  /** An idle watch is sent a progress event with the current revision this often. */
  watchProgressIntervalMs: 10_000,
  /** An idle watch of single keys gets a keep-alive message this often. */
  keyWatchQuietMs: 5_000,
  /** Open watches of this node's readiness, which need no credentials. More: 503. */
  readinessWatchesMax: 1_024,

  /** The items and bytes in one page of a list. A single larger item is still returned. */
  listItemsMax: 1_000,
  listBytesMax: 1 * MIB,
  /** The folders in one page of a list. Each costs a seek, and a page is read in one loop turn. */
  listFoldersMax: 200,
  /** The delimiter of a list, which is searched for in each key of a page. Longer: 400. */
  delimiterBytesMax: 64,

  /**
   * Nodes compare hashes of their states at every multiple of this log index, so all nodes must use
   * the same value.
   */
  digestIntervalEntries: 1_024,
  /** Log indexes for which state digests are kept. Beyond this, the lowest index is forgotten. */
  digestsMax: 128,

  /** Payload of one AppendEntries message. A single larger entry is sent alone. */
  appendBytesMax: 1 * MIB,
  appendEntriesMax: 4_096,
  /** Messages and, with enough memory, bytes in flight to one follower before the leader waits. */
  inflightAppendsMax: 64,
  inflightAppendBytesMax: 16 * MIB,
  /** Log entries kept after a snapshot, so that slow followers do not need the snapshot. */
  logTailEntries: 4_096,
  logTailBytesMax: 16 * MIB,
  /**
   * Applied log entries that a follower still lacks, with enough memory; older ones are read from disk.
   * `raft/raft.ts` derives its other memory limits for entries from this one.
   */
  logMemoryBytes: 8 * MIB,

  /** One frame between nodes. Larger: the link is closed before memory is allocated. */
  peerFrameBytesMax: 16 * MIB,
  /** Frames queued for one peer. More: messages are dropped, and Raft sends them again. */
  peerQueueFramesMax: 8_192,
  peerQueueBytesMax: 64 * MIB,
  /** Accepted links that have not finished their handshake, in total and per address. */
  halfOpenLinksMax: 64,
  halfOpenLinksPerAddressMax: 8,
  dialTimeoutMs: 2_000,
  /** Remembered peer addresses whose last TLS handshake hung. More: all are forgotten. */
  stalledAddressesMax: 1_024,
  handshakeTimeoutMs: 3_000,
  handshakeBytesMax: 4 * KIB,
  /** A link that has not answered pings for this long is closed; TCP alone notices much later. */
  linkPingIntervalMs: 1_000,
  linkSilenceMsMax: 5_000,
  /** When a link to a peer gets a new connection, the old one is closed if idle for this long. */
  linkMoveTimeoutMs: 2_000,
  /** Delay before reconnecting to a peer. It doubles with each attempt. */
  reconnectDelayMsMin: 50,
  reconnectDelayMsMax: 1_000,

  /** One etcd response to `keva backup-etcd`. Any item fits. Larger: fewer keys are requested. */
  etcdResponseBytesMax: 12 * MIB,

  /** Bytes of one snapshot chunk on the wire and of one block of a snapshot on disk. */
  snapshotChunkBytes: 256 * KIB,
  snapshotBlockBytes: 128 * KIB,
  /**
   * A follower stores a snapshot before it loads it only if it has room for this many copies: the
   * file, and the values that are loaded from it.
   */
  storedSnapshotCopies: 2,

  /**
   * Bytes of a large value that are processed in one event loop turn. Larger values are also copied
   * as rarely as possible, because allocating one MiB may take 5 ms.
   */
  turnBytesMax: 256 * KIB,

  /** One WAL frame. Further queued writes go into the next frame. */
  walFrameBytesMax: 16 * MIB,
  /**
   * When a frame makes its segment file longer, zeros are written up to the next multiple of
   * `walRoomBytes`. The next frames then do not change the file size, which makes their fsync
   * cheaper. For frames above `walRoomFrameBytesMax` this saves nothing noticeable.
   */
  walRoomBytes: 256 * KIB,
  walRoomFrameBytesMax: 16 * KIB,
  /** Disk space set aside so that Raft votes can still be stored when the disk is full. */
  walReserveBytes: 64 * KIB,

  /**
   * How long a login link of `keva ui` is valid, and how many links and sessions it keeps. Beyond
   * that number, the oldest ends.
   */
  pageCodeMs: 120_000,
  pageSessionsMax: 256,

  /** HTTP request target (414), header section (431) and, with enough memory, connections (503). */
  targetBytesMax: 16 * KIB,
  headerBytesMax: 16 * KIB,
  connectionsMax: 4_096,
  /**
   * Client connections from one IP address: half of `connectionsMax`, so that one address cannot
   * lock out the rest. This fits several Kubernetes API servers, which open 60 or more each.
   */
  connectionsPerAddressMax: 2_048,
  /**
   * File descriptors kept back from clients. They are for two links per peer, unfinished handshakes
   * between nodes, refused and just accepted connections, log, snapshots, value files and the
   * runtime.
   */
  openFilesReserved: 256,
  /**
   * Clients that have not finished their TLS handshake, in total and per address, and how long it
   * may take. More or longer: closed. There may be more while connections are free. When gRPC for
   * Python reconnects in the background, it takes one step of its handshake every 5 s.
   */
  halfOpenClientsMax: 512,
  halfOpenClientsPerAddressMax: 256,
  clientHandshakeTimeoutMs: 20_000,
  /** Certificates read from a client's TLS chain, and signatures checked in it. More: ignored. */
  clientChainCertificatesMax: 32,
  clientChainSignaturesMax: 32,
  /**
   * Remembered client certificate chains that only the runtime can verify. Beyond this, the oldest
   * is forgotten, and its client cannot resume TLS sessions.
   */
  clientChainsRememberedMax: 4_096,
  headerTimeoutMs: 10_000,
  bodyTimeoutMs: 30_000,
  idleTimeoutMs: 75_000,
  /** Request bodies of all connections, with enough memory. More: 503 with Retry-After. */
  bodyBytesInFlightMax: 128 * MIB,
  /** The same for the routes that need no credentials. */
  publicBodyBytesInFlightMax: 4 * MIB,
  /** Header fields of one request. More: 431. */
  headerFieldsMax: 100,
  /** Concurrent requests of one connection, pipelined or as streams. Further ones wait. */
  pipelinedRequestsMax: 64,
  /** Bytes of responses combined into one write. A larger body is written alone, without a copy. */
  responseBatchBytes: 64 * KIB,
  /**
   * How long the rest of a refused request is read and discarded. Closing at once would reset the
   * connection, and the client might not receive the response.
   */
  lingerTimeoutMs: 2_000,
  /**
   * Refused connections that stay open until their 503 has arrived. More: closed without a
   * response.
   */
  refusedConnectionsMax: 64,
  /** Connections that are ended for a timeout in one turn of the event loop. More: in later turns. */
  timeoutsPerTurnMax: 32,

  /**
   * HTTP/2 streams of one connection and, with enough memory, of all. More: REFUSED_STREAM, effect
   * none. Each connection may always have `streamsPerConnectionMin`, so that busy clients cannot lock
   * out other ones. The limit of a connection is above that of all, because clients would wait at it
   * without an error.
   */
  streamsPerConnectionMax: 16_384,
  streamsPerConnectionMin: 16,
  streamsMax: 8_192,
  /**
   * HTTP/2 request bodies above 64 KiB may together fill this share of `bodyBytesInFlightMax`, and
   * each connection may always send a few, if those fit. Further ones wait for a flow-control window,
   * unless half of the connection's running uploads have been silent for `bodyStallMs`.
   */
  longBodiesShare: 0.25,
  longBodiesPerConnectionMin: 8,
  bodyStallMs: 400,
  /**
   * Answers that wait for their clients or the disk, with enough memory. Near this limit, long reads
   * and watches wait, and answers of which nothing was read for `unsentStallMs` are given up.
   */
  unsentBytesMax: 128 * MIB,
  unsentStallMs: 5_000,
  /** An encoded HTTP/2 header block with its CONTINUATION frames. More: GOAWAY. */
  headerBlockBytesMax: 64 * KIB,
  headerBlockFramesMax: 32,
  /**
   * Resets, pings, settings, window updates, empty frames and refused streams of one HTTP/2
   * connection. Each response frame raises the allowance a little. More: GOAWAY.
   */
  controlFramesPerSecondMax: 2_000,

  /** File descriptors that the runtime needs for a thread. */
  openFilesPerThread: 16,
  /**
   * Threads that access files outside the data directory. More than two are needed only when file
   * calls hang. All in use: further calls fail.
   */
  fileThreadsMax: 12,
  /** A file that a running node reads again, such as its configuration. Larger: refused. */
  copiedFileBytesMax: 1 * MIB,

  /** Shell completions offered at once. The rest is left out. */
  completionsMax: 200,
  /** The time to search for shell completions. After it, those found so far are offered. */
  completionTimeoutMs: 1_000,
  /** The command line to complete. Longer: nothing is offered. */
  completionLineBytesMax: 256 * KIB,

  /** Characters of log lines that wait while the output is blocked. More: dropped and counted. */
  logLengthMax: 256 * KIB,

  /** Default for `limits.request_timeout_ms`, and the most that one request may ask for. */
  requestTimeoutMs: 5_000,
  requestTimeoutMsMax: 60_000,
  /** How long a readiness probe waits for the leader to confirm a linearizable read. */
  readyTimeoutMs: 1_000,
  /** If a sync of the log takes longer, the node reports a stalled disk and is not ready. */
  diskStallMs: 2_000,
  /** After a successful sync, health checks trust the disk this long without testing it again. */
  diskProofMs: 50,
} as const;

/** The default of `cluster.leader_priority`, and the priority of nodes that do not know it. */
export const DEFAULT_LEADER_PRIORITY = 50;
