/**
 * A placeholder for the files of the web page: the build (`tools/page.ts`) replaces this module by
 * one that contains them. It is only loaded when somebody asks for the page.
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
