/** The XML in the answers of S3-compatible stores. */

import { parseXml, XmlElement } from "@rgrove/parse-xml";

/**
 * Returns the root element, or null unless `body` is a complete document of the wanted kind. Stores
 * differ in what they call the root, so a child `field` identifies the kind as well as its `name`.
 */
export function parseDocument(
  body: Uint8Array,
  { name, field }: { readonly name: string; readonly field: string },
): XmlElement | null {
  try {
    // Stores send spaces first, to keep the connection open while they work.
    const { root } = parseXml(new TextDecoder().decode(body).trimStart());
    return root !== null && (isCalled(root, name) || childrenOf(root, field).length > 0)
      ? root
      : null;
  } catch {
    return null;
  }
}

export function childrenOf(parent: XmlElement | null, name: string): XmlElement[] {
  const elements = parent?.children.filter((child) => child instanceof XmlElement) ?? [];
  return elements.filter((element) => isCalled(element, name));
}

/** The text of the first child with this name. Empty if there is none. */
export function childElementText(parent: XmlElement | null, name: string): string {
  return childrenOf(parent, name)[0]?.text ?? "";
}

export function escapeXml(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
}

/** Whether the element has the wanted name, with or without a namespace prefix. */
function isCalled({ name }: XmlElement, wanted: string): boolean {
  return name === wanted || name.endsWith(`:${wanted}`);
}
