/**
 * The files of the web page. The build replaces this module by one that has them (`tools/page.ts`). It
 * is only loaded when somebody asks for the page.
 */

export type EmbeddedFile = {
  readonly type: string;
  /** A hash of the content. */
  readonly tag: string;
  /** The content, compressed with gzip, in base64. */
  readonly gzip64: string;
};

/** The files by their names under `/ui/`. Null if the program runs from the sources. */
export const files: Readonly<Record<string, EmbeddedFile>> | null = null;
