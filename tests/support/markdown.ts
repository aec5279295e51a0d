/** The links and headings of a page, as GitHub finds them. */

/** The targets of all links, except those with a scheme. */
export function linksOf(page: string): string[] {
  return withoutCodeBlocks(page).match(/(?<=\]\()(?!\w+:)[^)\s]+(?=\))/g) ?? [];
}

export function hasHeading(page: string, anchor: string): boolean {
  return (withoutCodeBlocks(page).match(/(?<=^#+ ).*$/gm) ?? []).some((heading) =>
    heading.toLowerCase().replaceAll(/[^\p{L}\p{N} _-]/gu, "").replaceAll(" ", "-") === anchor
  );
}

function withoutCodeBlocks(page: string): string {
  return page.replaceAll(/^ *```[^]*?^ *```$/gm, "");
}
