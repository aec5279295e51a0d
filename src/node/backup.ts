/** The state at one moment as a snapshot file. */
export type Backup = {
  readonly cluster: string;
  /** The origin of the cluster, in hexadecimal. While it is being founded, the id of its name. */
  readonly clusterId: string;
  /** The last write that it contains. */
  readonly revision: number;
  /** The bytes of the file, in order. They are made as they are read, and valid until the next. */
  readonly frames: Iterator<Uint8Array, void>;
  /** Wait for this before each frame, so that the clients of the node are not delayed. */
  pause(): Promise<void>;
  /** Must be called, because old versions of changed items stay in memory until then. */
  close(): void;
};
