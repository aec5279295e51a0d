/**
 * File formats: what imports read, and exports write.
 *
 * Duty: JSON lines, JSON, YAML, TOML, variables and directories; comparing them with stored keys.
 * Invariants: what is accepted comes out with the same meaning. README.md has the rules.
 */

export { resolvePath } from "./directory.ts";
export { dotnetId, dotnetVariables } from "./dotnet.ts";
export { nameUnder } from "./entry.ts";
export { ImportItemParser, ITEM_ENCODINGS, type ItemEncoding } from "./foreign_items.ts";
export { type Format, formatNamed, formatOfFile, FORMATS } from "./format_names.ts";
export { type Change, compare, type ImportSource, type SourceItem } from "./import_changes.ts";
export { clashesOf } from "./import_clashes.ts";
export { checkFitsOneRevision, exceededQuota, needsParts, store } from "./import_store.ts";
export { ItemImporter } from "./item_importer.ts";
export { type ExportedItem, formatItem, ITEM_LINE_BYTES_MAX } from "./item_line.ts";
export { type ItemSink, openSink, type SinkOptions } from "./item_sink.ts";
export { readJsonValues } from "./json_values.ts";
export { readLines } from "./lines.ts";
export { Losses } from "./losses.ts";
export { cannotWrite, type ExportWriter, openExportWriter } from "./output.ts";
export { withoutFilledPlaceholders } from "./folders.ts";
export { variableName } from "./variable_name.ts";
export { variableValue } from "./variable_value.ts";

/** The parsers are large, so they are loaded only for configuration files. */
export const loadConfiguration = () => import("./configuration.ts");
export const loadCopiedPrefix = () => import("./copied_prefix.ts");
